/**
 * Pure functions that choose the cheapest safe method for a server to rejoin as a standby. The
 * first method that applies and has not already failed is chosen. The reasons for rejecting cheaper
 * methods are logged and shown to the user. A reclone is always safe as a last resort, because the
 * old data directory is deleted only after the recloned standby is streaming.
 */
import { type Lsn } from '../../core/postgres/lsn';
import { type ForkPoint } from '../../core/postgres/timelines';
import { type Upstream } from '../../core/postgres/replication-types';

/** The result of comparing a data directory with its upstream. */
export type UpstreamComparison =
  /** The upstream has all of the local WAL. */
  | { readonly kind: 'aligned' }
  /** The local WAL continues past the timeline fork. The upstream's may have a gap since then. */
  | { readonly kind: 'diverged'; readonly fork: ForkPoint; readonly hasGap?: true }
  /** The server replayed WAL on the common timeline that the upstream never wrote. */
  | { readonly kind: 'stray'; readonly fromLsn: Lsn }
  /** The server needs WAL that the upstream has already removed. `segment` is null for a gap. */
  | { readonly kind: 'outrun'; readonly segment: string | null };

/** The state of an attempt to rejoin one upstream. */
export interface RejoinState {
  readonly upstream: Upstream;
  /** The result of the WAL divergence check, or null if there is no current result. */
  readonly comparison: UpstreamComparison | null;
  /** The error that kept PostgreSQL from following the upstream, or null if there was none. */
  readonly replicationError: string | null;
  /** Whether a previous check after a replication failure found no WAL divergence. */
  readonly isDivergenceRuledOut: boolean;
  /** Error messages from failed attempts, keyed by rejoin method. */
  readonly failed: Readonly<Partial<Record<RejoinMethodName, string>>>;
}

export type RejoinMethodName = 'start' | 'rewind' | 'reclone';

export interface RejoinMethod {
  readonly name: RejoinMethodName;
  /** Why the cheaper methods were rejected. */
  readonly because: string;
}

export interface RejoinContext {
  readonly upstream: string;
  readonly isRewindInterrupted: boolean;
  readonly comparison: UpstreamComparison;
  readonly failed: RejoinState['failed'];
}

export function chooseRejoinMethod(facts: RejoinContext): RejoinMethod {
  const againstStart = findStartObstacle(facts) ?? facts.failed.start;
  if (againstStart === undefined) return { name: 'start', because: '' };
  const againstRewind = findRewindObstacle(facts) ?? facts.failed.rewind;
  if (againstRewind === undefined) return { name: 'rewind', because: againstStart };
  return { name: 'reclone', because: [...new Set([againstStart, againstRewind])].join('; ') };
}

/** Returns the rejoin state for this upstream, starting afresh if the upstream has changed. */
export function getRejoinState(known: RejoinState | null, upstream: Upstream): RejoinState {
  if (known !== null && isSameUpstream(known.upstream, upstream)) return known;
  return {
    upstream,
    comparison: null,
    replicationError: null,
    isDivergenceRuledOut: false,
    failed: {},
  };
}

/**
 * Clears the result of the previous divergence check. Called before starting PostgreSQL, since the
 * start will show whether replication works.
 */
export const clearComparisonResult = (known: RejoinState): RejoinState => ({
  ...known,
  comparison: null,
  replicationError: null,
});

/**
 * Whether the rejoin state holds any check results or errors that could affect the choice of
 * method.
 */
export const hasWalComparisonResult = ({
  comparison,
  replicationError,
  isDivergenceRuledOut,
  failed,
}: RejoinState): boolean =>
  comparison !== null ||
  replicationError !== null ||
  isDivergenceRuledOut ||
  Object.keys(failed).length > 0;

/** Whether a stopped standby must be compared with its upstream, rewound or recloned before it starts again. */
export const needsUpstream = ({ comparison, replicationError, failed }: RejoinState): boolean =>
  comparison === null
    ? replicationError !== null
    : comparison.kind !== 'aligned' || failed.start !== undefined;

/**
 * Records the result of a WAL divergence check. If replication has failed twice with no divergence
 * found, the `start` method is marked as failed.
 */
export function applyComparisonResult(
  before: RejoinState,
  comparison: UpstreamComparison,
): RejoinState {
  const { replicationError } = before;
  if (replicationError === null || comparison.kind !== 'aligned') return { ...before, comparison };
  const failed = before.isDivergenceRuledOut
    ? { ...before.failed, start: replicationError }
    : before.failed;
  return { ...before, comparison, replicationError: null, isDivergenceRuledOut: true, failed };
}

function findStartObstacle({
  upstream,
  isRewindInterrupted,
  comparison,
}: RejoinContext): string | null {
  if (isRewindInterrupted) return 'an interrupted rewind left the data directory unusable';
  switch (comparison.kind) {
    case 'aligned':
      return null;
    case 'diverged': {
      const { timeline, endLsn } = comparison.fork;
      return `the local WAL extends past ${endLsn}, where ${upstream} forked from timeline ${timeline}`;
    }
    case 'stray':
      return `this server has replayed WAL that ${upstream} never wrote, starting at ${comparison.fromLsn}`;
    case 'outrun':
      return comparison.segment === null
        ? `the WAL of ${upstream} has a gap after this server's position`
        : `${upstream} has already removed WAL segment ${comparison.segment}`;
  }
}

function findRewindObstacle({ isRewindInterrupted, comparison }: RejoinContext): string | null {
  if (isRewindInterrupted) return 'an interrupted rewind cannot be retried';
  if (comparison.kind !== 'diverged') return 'pg_rewind can only repair a timeline divergence';
  return comparison.hasGap === true
    ? "a rewind would have to replay across a gap in the upstream's WAL"
    : null;
}

/**
 * Whether two upstreams are the same. The replication slot is ignored, because it identifies this
 * server rather than the upstream.
 */
function isSameUpstream(a: Upstream, b: Upstream): boolean {
  return a.server === b.server && a.host === b.host && a.port === b.port;
}
