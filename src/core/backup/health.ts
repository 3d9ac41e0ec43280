/** Detects failed and overdue backups. */
import { type BackupResult } from './task';

export interface BackupProblem {
  /** The stable reason code of the condition. */
  readonly reason: 'BackupFailed' | 'BackupOverdue';
  readonly message: string;
}

/** The grace period for assigning a scheduled backup to a server. */
export const OVERDUE_AFTER_MS = 60 * 60_000;

/**
 * Returns null if there is no problem. `dueAt` lists the scheduled times (ISO 8601) for which no
 * backup has started. Future times are ignored.
 */
export function findBackupProblem(
  last: BackupResult | null,
  dueAt: readonly string[],
  now: string,
): BackupProblem | null {
  if (last !== null && last.problem !== null && last.isCalledOff !== true) {
    const message = `the last backup (${last.id} on ${last.server}) failed at ${last.at}: ${last.problem}`;
    return { reason: 'BackupFailed', message };
  }
  const [first] = dueAt.toSorted();
  if (first === undefined || Date.parse(now) - Date.parse(first) < OVERDUE_AFTER_MS) return null;
  return { reason: 'BackupOverdue', message: `the backup scheduled for ${first} is overdue` };
}
