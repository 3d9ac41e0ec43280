/** A server's measurements for display. A stale figure is withheld unless it shows a problem. */
import { archiveStatus, type ArchiveStatus } from '../archive/status';
import { type VolumeSpace } from '../disk-space';
import { type Report } from '../protocol';
import { ARCHIVE_CONTENTS, ARCHIVE_LAG, DATA_SPACE, isFresh } from './evidence';

const shownSpace = (space: VolumeSpace | null, isRecent: boolean): VolumeSpace | null =>
  isRecent || space?.stage !== 'ample' ? space : null;

export const dataVolumeFigures = (report: Report | null): VolumeSpace | null =>
  shownSpace(report?.dataVolume ?? null, isFresh(report, DATA_SPACE));

export function archiveFigures(report: Report | null, now: string): ArchiveStatus | null {
  const status = archiveStatus(report?.archive ?? null, now);
  if (status === null) return null;
  const { behindMs, recoveryWindow } = status;
  const isRecent = isFresh(report, ARCHIVE_CONTENTS);
  const room = shownSpace(status.room, isRecent);
  const isLagging = behindMs !== null && behindMs > ARCHIVE_LAG.maxAgeMs;
  return {
    ...status,
    behindMs: isLagging || isFresh(report, ARCHIVE_LAG) ? behindMs : null,
    freeBytes: room?.freeBytes ?? null,
    room,
    recoveryWindow: isRecent || recoveryWindow?.isDisturbed === true ? recoveryWindow : null,
  };
}
