/** What a server's sessions are doing, for `pgswarm top`, the web page and the support bundle. */
import { type ActivitySample } from './sample';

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
