/**
 * Lets a user pause archiving on a server. The state record stores the expiry time, and the operator
 * leader sends the remaining duration to the instance manager. The instance manager runs its own
 * timer, so the pause expires even if no operator is reachable.
 */
import { type ArchivePausesByServer } from '../../model/types/archive';

/**
 * Maximum duration of a pause. PostgreSQL retains all unarchived WAL, so a forgotten pause would
 * otherwise fill the data volume.
 */
export const MAX_ARCHIVE_PAUSE_MS = 24 * 60 * 60_000;

/** The time remaining at `now` (ISO 8601), or null if there is no pause or it has expired. */
export function archivePauseRemainingMs(
  pauses: ArchivePausesByServer,
  server: string,
  now: string,
): number | null {
  const pause = pauses[server];
  if (pause === undefined) return null;
  const leftMs = Date.parse(pause.until) - Date.parse(now);
  return leftMs > 0 ? Math.min(leftMs, MAX_ARCHIVE_PAUSE_MS) : null;
}
