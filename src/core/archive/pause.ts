/**
 * A user-requested pause of archiving on one server. The state record holds the expiry time, and
 * the leading operator sends the remaining duration. The instance manager counts it down locally,
 * so the pause expires even if no operator is reachable.
 */

/** Stored per server in the state record. */
export interface ArchivePause {
  /** ISO 8601, according to the requester's clock. */
  readonly until: string;
  readonly by: string;
}

export type ArchivePauses = Readonly<Record<string, ArchivePause>>;

/** Limits a forgotten pause, because PostgreSQL retains all unarchived WAL. */
export const ARCHIVE_PAUSE_MAX_MS = 24 * 60 * 60_000;

/** The time remaining at `now` (ISO 8601), or null if there is no pause or it has expired. */
export function archivePauseRemainingMs(
  pauses: ArchivePauses,
  server: string,
  now: string,
): number | null {
  const pause = pauses[server];
  if (pause === undefined) return null;
  const leftMs = Date.parse(pause.until) - Date.parse(now);
  return leftMs > 0 ? Math.min(leftMs, ARCHIVE_PAUSE_MAX_MS) : null;
}
