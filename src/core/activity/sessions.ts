/** What a server's sessions are doing, for `pgswarm top`, the web page and the support bundle. */
import { type ActivitySample } from './sample';

export interface ServerActivity {
  /** The number of client sessions in each state of `pg_stat_activity`. */
  readonly states: Readonly<Record<string, number>>;
  /** Commits and rollbacks between the last two samples, or null if there are not two yet. */
  readonly transactionsPerSecond: number | null;
  /** The oldest transactions, the longest waits for locks, and the sessions that cause those. */
  readonly sessions: readonly SessionActivity[];
}

export interface SessionActivity {
  readonly pid: number;
  readonly role: string | null;
  readonly database: string | null;
  readonly application: string | null;
  readonly state: string | null;
  readonly transactionSeconds: number | null;
  /** The PIDs of some of the sessions that this one waits for. A prepared transaction has PID 0. */
  readonly blockedBy: readonly number[];
  /** Present only in a response to `pgswarm top`. */
  readonly query?: string | null;
}

export const hasNotableSessions = (sample: ActivitySample): boolean =>
  sample.waitingSessions > 0 || sample.lockQueue !== null || sample.longestTransactionSeconds >= 1;

interface TimedSample {
  readonly sample: Pick<ActivitySample, 'databases' | 'startedAtSeconds'>;
  readonly atMs: number;
}

/** A database that is new, or whose statistics were reset, adds nothing. */
export function computeTransactionRate(
  before: TimedSample | null,
  after: TimedSample,
): number | null {
  if (before?.sample.startedAtSeconds !== after.sample.startedAtSeconds) return null;
  const countsOf = ({ sample }: TimedSample): ReadonlyMap<string, number> =>
    new Map(
      sample.databases.map(({ name, counters }) => [
        name,
        (counters['xact_commit'] ?? 0) + (counters['xact_rollback'] ?? 0),
      ]),
    );
  const earlier = countsOf(before);
  const added = [...countsOf(after)]
    .map(([name, count]) => Math.max(0, count - (earlier.get(name) ?? count)))
    .reduce((sum, count) => sum + count, 0);
  return Math.round((added * 1000) / Math.max(1, after.atMs - before.atMs));
}
