/** Computes the point-in-time recovery window of this server's archive. */
import { type ArchiveContents } from '../../core/archive/backups';
import { createSegmentInventory, type SegmentInventory } from '../../core/archive/inventory';
import { parseWalSegmentName, formatWalFileName } from '../../core/archive/wal-files';
import {
  buildRecoveryWindowReport,
  type RecoveryWindowReport,
} from '../../core/archive/window-report';
import { newestTimelineHistory, type TimelineHistoryFiles } from '../../core/replication/timelines';
import { type ArchiveStore } from './archive-store';

/** Computes the recovery window for the latest timeline. */
export const computeArchiveRecoveryWindow = (
  contents: ArchiveContents,
  histories: TimelineHistoryFiles,
): RecoveryWindowReport =>
  buildRecoveryWindowReport(contents, histories, newestTimelineHistory(histories).timeline);

export const buildSegmentInventory = (
  store: Pick<ArchiveStore, 'files'>,
  segmentBytes: number,
): SegmentInventory =>
  createSegmentInventory(
    [...store.files()].flatMap(
      ({ file }) => parseWalSegmentName(formatWalFileName(file), segmentBytes) ?? [],
    ),
  );
