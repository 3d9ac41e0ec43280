/** Computes the point-in-time recovery window of this server's archive. */
import { type ArchiveContents } from '../../core/archive/backups';
import { createSegmentInventory, type SegmentInventory } from '../../core/archive/inventory';
import {
  formatSegmentName,
  parseWalSegmentName,
  formatWalFileName,
  segmentNumberBeforeLsn,
} from '../../core/archive/wal-files';
import { segmentsInLineage } from '../../core/archive/lineage-segments';
import {
  buildRecoveryWindowReport,
  type RecoveryWindowReport,
} from '../../core/archive/window-report';
import { newestTimelineLineage, type TimelineHistories } from '../../core/replication/timelines';
import { type ArchiveStore } from './archive-store';

/** Computes the recovery window for the latest timeline. */
export async function computeArchiveRecoveryWindow(
  store: Pick<ArchiveStore, 'storedAtMs'>,
  contents: ArchiveContents,
  histories: TimelineHistories,
): Promise<RecoveryWindowReport> {
  const lineage = newestTimelineLineage(histories);
  const report = buildRecoveryWindowReport(contents, histories, lineage.timeline);
  if (report.points === null || report.points.latest.at !== null) return report;
  const { earliest, latest } = report.points;
  const number = segmentNumberBeforeLsn(latest.lsn, contents.segmentBytes);
  const lineageRanges = segmentsInLineage(lineage, contents.segmentBytes);
  const { timeline } =
    lineageRanges.find(({ from, to }) => from <= number && number <= to) ?? lineage;
  const segment = formatSegmentName({ timeline, number }, contents.segmentBytes);
  const atMs = await store.storedAtMs({ kind: 'segment', timeline, segment });
  const at = atMs === null ? null : new Date(atMs).toISOString();
  return { ...report, points: { earliest, latest: { ...latest, at } } };
}

export const buildSegmentInventory = (
  store: Pick<ArchiveStore, 'files'>,
  segmentBytes: number,
): SegmentInventory =>
  createSegmentInventory(
    [...store.files()].flatMap(
      ({ file }) => parseWalSegmentName(formatWalFileName(file), segmentBytes) ?? [],
    ),
  );
