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
 * that the cluster may have used. The last declared server is accepted, because it can never rejoin.
 */
export function checkManualTimeline(
  { name, report }: ServerView,
  { servers }: ClusterView,
  lastUsed: number,
): string | null {
  const timeline = manualTimelineOf(report);
  if (timeline === undefined || timeline > lastUsed) return null;
  if (servers.every((each) => each.name === name || each.isRemoved)) return null;
  return `the server was promoted by hand to timeline ${timeline}, and the cluster may have used that ID too. Its promotion could make the archives unrestorable, so it must rejoin first. If no other server returns, see docs/manual/data-loss.md`;
}
