/** Tracks each standby's upstream and streaming state, from the standby's own reports. */
import { type Report } from './protocol';
import { omitKey } from '../base/objects';

export interface UpstreamConnection {
  /** The upstream standby; null if the upstream is the primary. */
  readonly from: string | null;
  readonly isStreaming: boolean;
  /** When `from` or `isStreaming` last changed. */
  readonly sinceMs: number;
  /**
   * The last upstream that failed to send WAL to this standby, and the number of consecutive
   * failures.
   */
  readonly failure?: {
    readonly upstream: string;
    readonly times: number;
    readonly atMs: number;
  };
}

/** Maps server names to their upstream connections. Only running standbys have an entry. */
export type UpstreamConnections = Readonly<Record<string, UpstreamConnection>>;

/**
 * A standby that has not reconnected within this time is not expected to recover without
 * intervention.
 */
export const RECONNECT_TIMEOUT_MS = 10_000;
/** The failure count is reset after this long without a failure. */
const FAILURE_RESET_MS = 2 * 3_600_000;

export function updateUpstreamConnections(
  before: UpstreamConnections,
  report: Report,
  nowMs: number,
): UpstreamConnections {
  const { server, postgres, follows = null, problem } = report;
  if (postgres.state !== 'standby') return omitKey(before, server);
  const known = before[server];
  // PostgreSQL can show `streaming` even while the upstream keeps rejecting the standby, so also
  // require that no problem is reported.
  const isStreaming = postgres.receiver?.status === 'streaming' && problem === null;
  if (known?.from === follows && known.isStreaming === isStreaming) return before;
  const feed = {
    from: follows,
    isStreaming,
    sinceMs: nowMs,
    ...trackUpstreamFailure(known, follows, nowMs),
  };
  return { ...before, [server]: feed };
}

function trackUpstreamFailure(
  known: UpstreamConnection | undefined,
  follows: string | null,
  nowMs: number,
): Pick<UpstreamConnection, 'failure'> {
  if (known === undefined) return {};
  const { from, isStreaming, sinceMs, failure } = known;
  const isBroken = !isStreaming && nowMs - sinceMs >= RECONNECT_TIMEOUT_MS;
  const isGivenUp = from !== null && from !== follows && isBroken;
  if (!isGivenUp) return failure === undefined ? {} : { failure };
  const isAgain = failure?.upstream === from && nowMs - failure.atMs < FAILURE_RESET_MS;
  return { failure: { upstream: from, times: isAgain ? failure.times + 1 : 1, atMs: nowMs } };
}
