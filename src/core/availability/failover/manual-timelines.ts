/**
 * Keeps the timeline of a standby that was promoted by hand apart from the cluster's timelines. Two
 * timelines with the same ID can have identical history files, so neither PostgreSQL nor an archive can
 * tell them apart afterwards.
 */
import { type Report } from '../../model/protocol';
import { type ClusterView, type ServerView } from '../../model/situation';

const manualTimelineOf = (report: Report | null | undefined): number | undefined =>
  report?.postgres.state === 'stopped' ? report.postgres.manualTimeline : undefined;

/** The timeline IDs that the next promotion must skip. */
export const listManualTimelines = ({ servers }: ClusterView): readonly number[] =>
  servers.flatMap(({ lastReport }) => manualTimelineOf(lastReport) ?? []);

/**
 * Whether the server has written WAL under names that the cluster may have used too. `lastUsed` is the
 * highest ID that the cluster may have used. A promotion must replace that WAL with a gap.
 */
export const hasAmbiguousWal = ({ report }: ServerView, lastUsed: number): boolean =>
  (manualTimelineOf(report) ?? Infinity) <= lastUsed;

/** The LSN of a server that was promoted by hand says nothing about the commits that it has. */
export const wasPromotedByHand = ({ report }: ServerView): boolean =>
  manualTimelineOf(report) !== undefined;
