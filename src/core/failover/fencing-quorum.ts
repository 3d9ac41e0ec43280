/**
 * Determines whether the peers of an unreachable primary could still be extending its lease. The
 * primary needs promises from all but `maySkip` peers, so it must have stopped once `maySkip + 1`
 * peers have no active promise and will give none. Only peers in the state record count; they are a
 * subset of those that the primary knows.
 */
import { type ServerView, type ClusterView } from '../situation';
import { skippablePeerCount } from './contract';

export interface FencingQuorum {
  readonly isCertain: boolean;
  /** The peers still needed, for messages: `pg3` or `1 of pg3, pg4`. Empty if `isCertain`. */
  readonly missing: string;
}

/** Counts the peers that currently have no active promise. */
export const currentFencingQuorum = (view: ClusterView): FencingQuorum =>
  countFencingQuorum(view, (server) => hasNoActivePromise(server, view));

/** Counts the peers that answered this roll call and so give no promises until it ends. */
export const rollCallFencingQuorum = (rollCall: string, view: ClusterView): FencingQuorum =>
  countFencingQuorum(view, (server) => {
    const obeys = server.report?.obeys;
    // A standby answers only after its promises expire, but a server that was told to stop answers
    // immediately.
    return (
      obeys?.rollCall === rollCall && (obeys.task !== 'stop' || hasNoActivePromise(server, view))
    );
  });

/**
 * Whether a roll call could prove that the primary has stopped. Either enough peers must be
 * reporting, or `maySkip` must be 0, in which case any candidate's response suffices.
 */
export const isFencingQuorumReachable = (view: ClusterView): boolean =>
  skippablePeerCount(view.state.contract) === 0 ||
  countFencingQuorum(view, ({ report }) => report !== null).isCertain;

/**
 * Explains that failover is blocked because peers may have extended the primary's lease. `missing`
 * names the peers that must respond.
 */
export const describeSplitBrainRisk = ({ state, spec }: ClusterView, missing: string): string =>
  `${state.primary ?? ''} may still be accepting writes because standbys can extend its lease, so failover requires a response from ${missing}; if ${state.primary ?? ''} is certainly down, run: pgswarm promote ${spec.cluster} SERVER --primary-is-dead`;

function countFencingQuorum(
  view: ClusterView,
  counts: (server: ServerView) => boolean,
): FencingQuorum {
  const { contract } = view.state;
  const peers = contract?.peers ?? [];
  const counted = view.servers.filter((each) => peers.includes(each.name) && counts(each));
  const lacking = skippablePeerCount(contract) + 1 - counted.length;
  if (lacking <= 0) return { isCertain: true, missing: '' };
  const others = peers.filter((name) => counted.every((each) => each.name !== name));
  const isAll = lacking >= others.length;
  return {
    isCertain: false,
    missing: isAll ? others.join(' and ') : `${lacking} of ${others.join(', ')}`,
  };
}

/** Whether the server has no active promise, including one that may predate its last restart. */
const hasNoActivePromise = ({ report, lastSeenMs }: ServerView, { nowMs }: ClusterView): boolean =>
  report !== null && (report.promiseLeftMs ?? 0) <= nowMs - (lastSeenMs ?? 0);
