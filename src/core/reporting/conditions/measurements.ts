/**
 * Prepares a server's measurements for display. Stale values are hidden unless they indicate a
 * problem.
 */
import { getReportedWalEndPosition } from '../../backups/archive/archive-lag';
import { buildArchiveStatus, type ArchiveStatus } from '../../backups/archive/status';
import { type Report } from '../../model/protocol';
import { type VolumeSpace } from '../../model/types/storage';
import {
  ARCHIVE_CONTENTS_MEASUREMENT,
  ARCHIVE_LAG_MEASUREMENT,
  DATA_VOLUME_SPACE_MEASUREMENT,
  isMeasurementFresh,
} from '../../model/evidence';

const spaceForDisplay = (space: VolumeSpace | null, isRecent: boolean): VolumeSpace | null =>
  isRecent || space?.stage !== 'ample' ? space : null;

export const getDataVolumeStatus = (report: Report | null): VolumeSpace | null =>
  spaceForDisplay(
    report?.dataVolume ?? null,
    isMeasurementFresh(report, DATA_VOLUME_SPACE_MEASUREMENT),
  );

/**
 * Whether the reported lag is meaningful. Lag is measured against the WAL that the server has
 * received, so it stays at zero while no WAL arrives.
 */
const isLagKnown = (report: Report | null): boolean =>
  report !== null &&
  getReportedWalEndPosition(report.postgres) !== null &&
  isMeasurementFresh(report, ARCHIVE_LAG_MEASUREMENT);

export function getArchiveStatus(report: Report | null, now: string): ArchiveStatus | null {
  const status = buildArchiveStatus(report?.archive ?? null, now);
  if (status === null) return null;
  const { behindMs, recoveryWindow } = status;
  const isRecent = isMeasurementFresh(report, ARCHIVE_CONTENTS_MEASUREMENT);
  const room = spaceForDisplay(status.room, isRecent);
  const isLagging = behindMs !== null && behindMs > ARCHIVE_LAG_MEASUREMENT.maxAgeMs;
  return {
    ...status,
    behindMs: isLagging || isLagKnown(report) ? behindMs : null,
    freeBytes: room?.freeBytes ?? null,
    room,
    recoveryWindow: isRecent || recoveryWindow?.isDisturbed === true ? recoveryWindow : null,
  };
}
