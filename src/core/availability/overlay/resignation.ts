/**
 * Decides when the operator leader must make way for one with a better view of the overlay network.
 * Leadership depends only on Swarm's store, which uses the nodes' own network. A leader with a
 * broken overlay would therefore remain the leader, and mistake healthy primaries for failed ones.
 * The probes between operators prevent most such outages, and taking turns ends the others.
 */
import { type ClusterView } from '../../model/situation';
import { isBroken, isCutOff, lastWorkedAtMs, reportedLinks } from './links';
import { type Link, type OverlayView } from './links';
import { canAcknowledgeCommits } from '../replication/sync';

/**
 * When a node fails, the operators' last contacts with it can be about a second apart. A larger
 * difference shows that the node is still running.
 */
const CONTACT_MARGIN_MS = 1_500;

export interface Resignation {
  /** The node whose operator should take over, or null if any connected operator may. */
  readonly successor: string | null;
  readonly because: string;
}

/** Returns a resignation if the probes show that another operator may be better connected. */
export function findResignation(
  view: OverlayView,
  primaryNodes: readonly string[],
): Resignation | null {
  const { self, links } = view;
  if (isCutOff(view)) {
    // If the overlay has failed on all nodes, only a leader on a primary's node can renew its lease.
    const withPrimary = links.find(({ peer }) => primaryNodes.includes(peer.node));
    return {
      successor: primaryNodes.includes(self.node) ? null : (withPrimary?.peer.node ?? null),
      because: 'This operator cannot reach any other operator over the overlay network.',
    };
  }
  const broken = links.filter((link) => isBroken(link, view));
  const better = links.find(
    (link) => !broken.includes(link) && broken.every((lost) => stillReaches(link, lost, view)),
  );
  if (broken.length === 0 || better === undefined) return null;
  const nodes = broken.map(({ peer }) => peer.node).join(', ');
  return {
    successor: better.peer.node,
    because: `This operator cannot reach ${nodes} over the overlay network, but the operator on ${better.peer.node} can.`,
  };
}

/** Whether the peer of `other` has reached the peer of `lost` after this operator lost contact. */
function stillReaches(other: Link, lost: Link, { self, nowMs }: OverlayView): boolean {
  const ageMs = reportedLinks(other, nowMs)[lost.peer.address]?.workedAgeMs ?? null;
  if (ageMs === null || ageMs > CONTACT_MARGIN_MS || other.last === null) return false;
  return other.last.atMs - ageMs > (lastWorkedAtMs(lost, self) ?? -Infinity) + CONTACT_MARGIN_MS;
}

/** Returns the next operator's node in alphabetical order, so that repeated resignations reach them all. */
export function findNextOperator({ self, links }: OverlayView): string | undefined {
  const others = links.map(({ peer }) => peer.node).toSorted();
  return others.find((node) => node > self.node) ?? others[0];
}

/** The last report of a standby that has been cut off since then still says that it is streaming. */
export function isCommitting({ state, servers, primary, situation }: ClusterView): boolean {
  const fresh = Object.entries(situation.observation.reports).filter(([server]) =>
    servers.some(({ name, report }) => name === server && report !== null),
  );
  return primary?.asPrimary != null && canAcknowledgeCommits(state, Object.fromEntries(fresh));
}

/** No cluster commits, and the leader does not hear every running server. Another operator might. */
export interface Outage {
  /** Changes with each new primary or promotion request, which starts the leader's turn again. */
  readonly attempt: string;
  /** Remains the same if taking turns has changed nothing, and no user has intervened. */
  readonly symptoms: string;
  /** The longest time for which a failover must wait. */
  readonly failoverMs: number;
}

/** The outage in which an operator last made way, and how often it has done so. */
export interface TurnsTaken {
  readonly symptoms: string;
  readonly count: number;
}

const listUnheard = ({ servers, swarm }: ClusterView): readonly string[] =>
  servers
    .filter(({ report, task }) => report === null && (swarm === null || task?.state === 'running'))
    .map(({ name }) => name);

/** Expects clusters that do not commit. A view is null if the leader has not been able to take that cluster over. */
export function findOutage(views: readonly (ClusterView | null)[]): Outage | null {
  const known = views.filter((view) => view !== null);
  const isAnyUnheard = views.some((view) => view === null || listUnheard(view).length > 0);
  if (!isAnyUnheard) return null;
  return {
    attempt: JSON.stringify(known.map(({ state }) => [state.term, state.request])),
    symptoms: JSON.stringify(
      known.map((view) => {
        const { term, request, primaryPosition } = view.state;
        return [term, request, primaryPosition?.lsn, listUnheard(view)];
      }),
    ),
    failoverMs: Math.max(
      0,
      ...known.map(({ spec }) => spec.failover.ttlMs + spec.failover.delayMs),
    ),
  };
}

/** The servers find a new leader in this time, even if they first try an unreachable operator. */
const FIRST_TURN_MS = 10_000;
/** Long enough to announce that a cluster is down, and for the rules that wait for a silent server. */
const SECOND_TURN_MS = 60_000;
const MAX_TURN_MS = 60 * 60_000;

/**
 * Returns how long the leader stays in an outage. The first round finds a better operator quickly. If
 * there is none, the turns grow, because every new leader starts its timers again.
 */
export const turnDurationMs = ({ failoverMs }: Outage, turnsTaken: number): number =>
  failoverMs +
  (turnsTaken === 0
    ? FIRST_TURN_MS
    : Math.min(SECOND_TURN_MS * 2 ** (turnsTaken - 1), MAX_TURN_MS));
