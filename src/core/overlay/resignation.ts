/**
 * Decides when the operator leader must make way for one with a better view of the overlay network.
 * Leadership depends only on Swarm's store, which uses the nodes' own network. A leader with a
 * broken overlay would therefore remain the leader, and mistake healthy primaries for failed ones.
 */
import { isBroken, isCutOff, lastWorkedAtMs, reportedLinks } from './links';
import { type Link, type OverlayView } from './links';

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

/** `primaryNodes` contains the host names of the nodes that run a primary. */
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
  if (broken.length === 0) return null;
  const better = links.find(
    (link) => !broken.includes(link) && broken.every((lost) => stillReaches(link, lost, view)),
  );
  if (better === undefined) return null;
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
