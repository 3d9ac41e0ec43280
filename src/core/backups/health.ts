/** Detects failed and overdue backups. */
import { type BackupRequest, type BackupResult, type ScheduleFailure } from '../model/types/backup';

export interface BackupProblem {
  /** The stable reason code of the condition. */
  readonly reason: 'BackupFailed' | 'BackupOverdue';
  readonly message: string;
}

/** A scheduled backup is overdue if it has not been assigned to a server within this time. */
export const SCHEDULE_OVERDUE_THRESHOLD_MS = 60 * 60_000;

/**
 * Reports a failed or overdue backup, or returns null if there is neither. `dueAt` lists the
 * scheduled times (ISO 8601) for which no backup has started. Future times are ignored.
 */
export function findBackupProblem(
  last: BackupResult | null,
  dueAt: readonly string[],
  now: string,
): BackupProblem | null {
  if (last?.problem != null && isManualBackupFailure(last)) {
    const message = `the last backup (${last.id} on ${last.server}) failed at ${last.at}: ${last.problem}`;
    return { reason: 'BackupFailed', message };
  }
  const [first] = dueAt.toSorted();
  if (first === undefined || Date.parse(now) - Date.parse(first) < SCHEDULE_OVERDUE_THRESHOLD_MS) {
    return null;
  }
  return { reason: 'BackupOverdue', message: `the backup scheduled for ${first} is overdue` };
}

/**
 * Whether the result is a failed manual backup. Scheduled backup failures are tracked separately by
 * `updateScheduleFailures`.
 */
export const isManualBackupFailure = ({ problem, isCancelled, schedule }: BackupResult): boolean =>
  problem !== null && isCancelled !== true && schedule === undefined;

/**
 * Updates the list of failed schedules after a backup. A failure is cleared when the same schedule
 * next succeeds, or when a manual backup using the same method succeeds. A manual incremental
 * backup does not clear the failure of a full backup.
 */
export function updateScheduleFailures(
  failures: readonly ScheduleFailure[],
  { schedule, method, incremental }: BackupRequest,
  result: BackupResult,
): readonly ScheduleFailure[] {
  const { problem, isCancelled } = result;
  if (isCancelled === true) return failures;
  if (schedule !== null) {
    const others = failures.filter((each) => each.schedule !== schedule);
    return problem === null
      ? others
      : [...others, { ...result, problem, schedule, method, incremental }];
  }
  if (problem !== null) return failures;
  return failures.filter((each) => each.method !== method || (incremental && !each.incremental));
}

export const describeScheduleFailure = ({
  schedule,
  id,
  server,
  at,
  problem,
}: ScheduleFailure): string =>
  `the last backup for schedule ${schedule} (${id} on ${server}) failed at ${at}: ${problem}`;
