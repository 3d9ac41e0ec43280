/** Computes the point-in-time recovery window of this server's archive. */
import { type ArchiveContents } from '../../core/archive/backups';
import { buildRecoveryWindowReport } from '../../core/archive/window-report';
import { type RecoveryWindowReport } from '../../core/archive/types';
import { newestTimelineHistory, type TimelineHistoryFiles } from '../../core/replication/timelines';

/** Computes the recovery window for the latest timeline. */
export const computeArchiveRecoveryWindow = (
  contents: ArchiveContents,
  histories: TimelineHistoryFiles,
): RecoveryWindowReport =>
  buildRecoveryWindowReport(contents, histories, newestTimelineHistory(histories).timeline);
