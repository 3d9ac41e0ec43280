/**
 * Determines whether the peers of an unreachable primary could still be extending its lease. A peer
 * extends the lease by promising not to be promoted. The primary needs this promise from all but
 * `maySkip` peers, so it must have stopped once `maySkip + 1` peers have no active promise and
 * refuse to make a new one. Only the peers in the state record are counted, because the primary is
 * guaranteed to know them.
 */
import { type ServerView, type ClusterView } from '../../model/situation';
import { maxUnreachablePeers } from './contract';

export interface FencingQuorum {
  readonly isMet: boolean;
  /**
   * The peers that must still respond, formatted for messages, such as `pg3` or `1 of pg3, pg4`.
   * Empty once the quorum is reached.
   */
  readonly missing: string;
}

/**
 * Checks whether enough peers have no active lease extension to prove that the primary has stopped.
 */
export const getCurrentFencingQuorum = (view: ClusterView): FencingQuorum =>
  countFencingQuorum(view, (server) => hasNoActivePromise(server, view));

/**
 * Checks whether enough peers have answered the given roll call to prove that the primary has
 * stopped. A peer that has answered does not extend the primary's lease until the roll call ends.
 */
export const getElectionFencingQuorum = (rollCall: string, view: ClusterView): FencingQuorum =>
  countFencingQuorum(view, (server) => {
    const currentAssignment = server.report?.currentAssignment;
    // A running standby answers only after its lease extensions have expired. A server that was
    // told to stop answers immediately, so its extensions must be checked separately.
    return (
      currentAssignment?.rollCall === rollCall &&
      (currentAssignment.task !== 'stop' || hasNoActivePromise(server, view))
    );
  });

/**
 * Whether a roll call could prove that the primary has stopped. Either enough peers must be
 * reporting, or `maySkip` must be 0, in which case any candidate's response suffices.
 */
export const isFencingQuorumReachable = (view: ClusterView): boolean =>
  maxUnreachablePeers(view.state.contract) === 0 || areEnoughPeersReporting(view);

export const areEnoughPeersReporting = (view: ClusterView): boolean =>
  countFencingQuorum(view, ({ report }) => report !== null).isMet;

function countFencingQuorum(
  view: ClusterView,
  counts: (server: ServerView) => boolean,
): FencingQuorum {
  const { contract } = view.state;
  const peers = contract?.peers ?? [];
  const counted = view.servers.filter((each) => peers.includes(each.name) && counts(each));
  const lacking = maxUnreachablePeers(contract) + 1 - counted.length;
  if (lacking <= 0) return { isMet: true, missing: '' };
  const others = peers.filter((name) => counted.every((each) => each.name !== name));
  const isAll = lacking >= others.length;
  return {
    isMet: false,
    missing: isAll
      ? others.join(' and ') || (view.state.primary ?? '')
      : `${lacking} of ${others.join(', ')}`,
  };
}

/**
 * Whether all lease extensions granted by this server have expired, including any that it may have
 * granted before its last restart.
 */
const hasNoActivePromise = ({ report, lastSeenMs }: ServerView, { nowMs }: ClusterView): boolean =>
  report !== null && (report.promiseLeftMs ?? 0) <= nowMs - (lastSeenMs ?? 0);
