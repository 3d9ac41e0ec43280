/**
 * Keeps the timeline of a standby that was promoted by hand apart from the cluster's timelines. Two
 * timelines with the same ID can have identical history files, so neither PostgreSQL nor an archive can
 * tell them apart afterwards.
 */
import { type Report } from '../protocol';
import { type ClusterView, type ServerView } from '../situation';

const manualTimelineOf = (report: Report | null | undefined): number | undefined =>
  report?.postgres.state === 'stopped' ? report.postgres.manualTimeline : undefined;

/** The timeline IDs that the next promotion must skip. */
export const listManualTimelines = ({ servers }: ClusterView): readonly number[] =>
  servers.flatMap(({ lastReport }) => manualTimelineOf(lastReport) ?? []);

/**
 * Explains why a server must rejoin before it is promoted, or returns null. `lastUsed` is the highest ID
 * that the cluster may have used. The last declared server can never rejoin, so it is accepted
 * unless it would spoil an off-site copy.
 */
export function checkManualTimeline(
  { name, report }: ServerView,
  { servers, spec }: ClusterView,
  lastUsed: number,
): string | null {
  const timeline = manualTimelineOf(report);
  if (timeline === undefined || timeline > lastUsed) return null;
  const isAlone = servers.every((each) => each.name === name || each.isRemoved);
  if (isAlone && spec.archive.remote === undefined) return null;
  return `the server was promoted by hand, and wrote its own WAL on timeline ${timeline}, which the cluster may have used too. Its promotion could lose commits and make the archives unrestorable, so it must rejoin first. If no other server returns, see docs/manual/data-loss.md`;
}
