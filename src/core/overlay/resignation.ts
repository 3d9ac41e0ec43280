/**
 * Decides when the operator leader must make way for one with a better view of the overlay network.
 * Leadership depends only on Swarm's store, which uses the nodes' own network. A leader with a
 * broken overlay would therefore remain the leader, and mistake healthy primaries for failed ones.
 */
import { type ClusterView } from '../situation';
import { isBroken, isCutOff, lastWorkedAtMs, reportedLinks } from './links';
import { type Link, type OverlayView } from './links';
import { canAcknowledgeCommits } from '../replication/sync';
import { isFencingQuorumReachable } from '../failover/fencing-quorum';
import { CUT_OFF_PATIENCE_MS } from '../failover/primary-failure';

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

/**
 * Connected operators have precedence in an election. A leader that was elected although it was cut off
 * was therefore chosen by name, and gets this long to find the servers and complete a failover.
 */
const TURN_MS = CUT_OFF_PATIENCE_MS + 15_000;

/** What the leader knows about its clusters and its own election. */
export interface LeaderStanding {
  /** The host names of the nodes that run a primary. */
  readonly primaryNodes: readonly string[];
  /** Whether `isOutOfTouch` holds for every cluster. */
  readonly hearsNoCluster?: boolean;
  /** Whether `isInSmallerPart` holds for every cluster. */
  readonly isOutnumbered?: boolean;
  /** When this operator became the leader, if it was cut off at that time. */
  readonly electedCutOffAtMs?: number | null;
}

function findCutOffResignation(view: OverlayView, standing: LeaderStanding): Resignation | null {
  const { primaryNodes, hearsNoCluster = false, electedCutOffAtMs } = standing;
  // If the overlay has failed on all nodes, only a leader on a primary's node can renew its lease.
  const withPrimary = primaryNodes.includes(view.self.node)
    ? undefined
    : view.links.find(({ peer }) => primaryNodes.includes(peer.node));
  const successor = (hearsNoCluster ? findNextOperator(view) : withPrimary?.peer.node) ?? null;
  if (successor === null && view.nowMs - (electedCutOffAtMs ?? -Infinity) < TURN_MS) return null;
  return {
    successor,
    because: 'This operator cannot reach any other operator over the overlay network.',
  };
}

export function findResignation(view: OverlayView, standing: LeaderStanding): Resignation | null {
  if (isCutOff(view)) return findCutOffResignation(view, standing);
  const { links } = view;
  const broken = links.filter((link) => isBroken(link, view));
  if (broken.length === 0) return null;
  const better = links.find(
    (link) => !broken.includes(link) && broken.every((lost) => stillReaches(link, lost, view)),
  );
  const nodes = broken.map(({ peer }) => peer.node).join(', ');
  if (better !== undefined) {
    return {
      successor: better.peer.node,
      because: `This operator cannot reach ${nodes} over the overlay network, but the operator on ${better.peer.node} can.`,
    };
  }
  if (standing.isOutnumbered !== true) return null;
  return {
    successor: findNextOperator({ ...view, links: broken }) ?? null,
    because: `This operator reaches too few servers, and cannot reach ${nodes} over the overlay network.`,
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

/** The time in which the servers find a new leader, even if they first try an unreachable operator. */
const CONTACT_TIMEOUT_MS = 8_000;

/**
 * The time that a failing primary is given to start under the only leader that can grant its lease. It
 * allows four attempts. A successor cannot see that the primary fails, and returns the leadership once,
 * so this time passes twice before `CUT_OFF_PATIENCE_MS` begins.
 */
const START_TIMEOUT_MS = 10_000;

/** Whether the primary reports but cannot run, and a user or an automatic failover would replace it. */
function needsReplacement({ primary, state, spec, situation, nowMs }: ClusterView): boolean {
  if (primary?.report?.problem == null || primary.asPrimary !== null) return false;
  if (state.request !== null) return true;
  const { acceptedAtMs, leadingSinceMs } = situation.observation;
  return (
    spec.failover.mode === 'automatic' &&
    primary.report.postgres.state === 'stopped' &&
    nowMs - (acceptedAtMs ?? leadingSinceMs) >= START_TIMEOUT_MS
  );
}

/**
 * Returns how many servers an operator must reach for commits to resume, if it is worth trying each operator.
 * A lease alone does not help a primary that needs synchronous standbys. An operator that is cut off from the
 * other managers may still reach enough standbys on its own node and on the workers.
 */
function countServersToReach({ spec, state, swarm, servers, primary }: ClusterView): number | null {
  const { synchronous } = spec.replication;
  if (synchronous?.durability !== 'required' || state.contract === null) return null;
  const managers = swarm?.nodes.filter(({ isManager }) => isManager).map(({ id }) => id) ?? [];
  if (!managers.includes(primary?.nodeId ?? '')) return null;
  const countInReach = (manager: string): number =>
    servers.filter(({ nodeId }) => nodeId === manager || !managers.includes(nodeId ?? '')).length;
  const needed = synchronous.number + 1;
  return managers.some((id) => id !== primary?.nodeId && countInReach(id) >= needed)
    ? needed
    : null;
}

/** Whether a leader that is cut off should prefer the primary's node, rather than take its own turn. */
export const prefersPrimaryNode = (view: ClusterView): boolean =>
  view.primary?.lastReport != null || countServersToReach(view) === null;

/** The last report of a standby that has been cut off since then still says that it is streaming. */
function isCommitting({ state, servers, primary, situation }: ClusterView): boolean {
  const fresh = Object.entries(situation.observation.reports).filter(([server]) =>
    servers.some(({ name, report }) => name === server && report !== null),
  );
  return primary?.asPrimary != null && canAcknowledgeCommits(state, Object.fromEntries(fresh));
}

function reachesTooFewServers(view: ClusterView): boolean {
  const { state, servers } = view;
  if (state.request !== null || isCommitting(view)) return false;
  return servers.filter(({ report }) => report !== null).length < (countServersToReach(view) ?? 0);
}

/** The servers of which the leader must reach at least one to replace the primary. */
function listServersForReplacement({ state, servers }: ClusterView): readonly string[] {
  if (state.request !== null) return [state.request.to];
  const peers = state.contract?.peers ?? [];
  // A contract can have no peers, for example during a promotion. Any standby will then do.
  return peers.length > 0
    ? peers
    : servers.map(({ name }) => name).filter((name) => name !== state.primary);
}

/** Whether the leader can neither keep the primary committing nor replace it. */
export function isOutOfTouch(view: ClusterView): boolean {
  const { primary, servers, nowMs, situation } = view;
  if (nowMs - situation.observation.leadingSinceMs < CONTACT_TIMEOUT_MS) return false;
  if (reachesTooFewServers(view)) return true;
  if (primary?.report !== null && !needsReplacement(view)) return false;
  const needed = listServersForReplacement(view);
  // The servers within reach may be too few for a failover, or unfit for it.
  const { acceptedAtMs, leadingSinceMs } = situation.observation;
  const { ttlMs, delayMs } = view.spec.failover;
  const limitMs = Math.max(CUT_OFF_PATIENCE_MS, ttlMs + delayMs) + CONTACT_TIMEOUT_MS;
  if (needed.length > 0 && nowMs - (acceptedAtMs ?? leadingSinceMs) >= limitMs) return true;
  return servers.every(
    ({ name, report }) => report === null || (needed.length > 0 && !needed.includes(name)),
  );
}

/**
 * Whether the servers that run beyond this leader's reach could commit, while those within reach cannot.
 * If the overlay network is divided, only an operator in the other part can then act.
 */
export function isInSmallerPart(view: ClusterView): boolean {
  const { primary, servers, state, spec, nowMs, situation } = view;
  if (nowMs - situation.observation.leadingSinceMs < CONTACT_TIMEOUT_MS) return false;
  if (primary === null || state.request !== null || state.change !== null) return false;
  const beyond = servers.filter(({ report, task }) => report === null && task?.state === 'running');
  if (beyond.includes(primary)) return beyond.length > 1 && !isFencingQuorumReachable(view);
  const { synchronous } = spec.replication;
  if (synchronous?.durability !== 'required' || isCommitting(view)) return false;
  const candidates = beyond.filter(({ name }) => state.contract?.peers.includes(name) === true);
  const withinReach = servers.filter(({ report }) => report !== null);
  return candidates.length > synchronous.number && withinReach.length <= synchronous.number;
}
