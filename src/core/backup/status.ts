/** Backups and their schedules as they appear in the cluster status. */
import { backupListStaleness } from '../conditions/evidence';
import { type ClusterView } from '../situation';
import { type BackupSummary, type ScheduleFailure } from './task';

export interface BackupStatus extends Omit<BackupSummary, 'verification'> {
  /** The servers whose archive volumes hold the backup, sorted by name. */
  readonly on: readonly string[];
  /** The servers in `on` that have not confirmed their copy recently; absent if all have. */
  readonly unconfirmedOn?: readonly string[];
  /**
   * The oldest of the servers' last verification times. Copies are checked by hash instead of
   * against the manifest.
   */
  readonly verifiedAt: string | null;
  /** The verification error and the server that reported it. */
  readonly problem: string | null;
  /** What verification skipped, and why. Absent if nothing was skipped. */
  readonly partly?: string;
}

export interface ScheduleStatus {
  readonly name: string;
  readonly schedule: string;
  readonly timeZone: string;
  readonly suspended: boolean;
  /**
   * ISO 8601. A past time means the backup is waiting to start. Null if the schedule is suspended
   * or not yet tracked.
   */
  readonly nextDueAt: string | null;
  /** The scheduled time of the last requested backup. `lastBegunAt` is when it was requested. */
  readonly lastDueAt: string | null;
  readonly lastBegunAt: string | null;
  /** Absent unless the schedule has an unresolved failure. */
  readonly failure?: ScheduleFailure;
}

export function buildBackupStatuses({ servers }: ClusterView): readonly BackupStatus[] {
  const copies = servers.flatMap(({ name, report, lastReport }) =>
    (lastReport?.backups ?? []).map((backup) => ({ name, report, backup })),
  );
  const ids = [...new Set(copies.map(({ backup }) => backup.id))].toSorted();
  return ids.flatMap((id) => {
    const those = copies.filter(({ backup }) => backup.id === id);
    const [first] = those;
    if (first === undefined) return [];
    const { verification: _, ...summary } = first.backup;
    const fates = new Set(those.flatMap(({ backup }) => backup.retention ?? []));
    const verified = those.flatMap(({ backup }) =>
      backup.verification?.problem === null ? backup.verification.at : [],
    );
    const wrong = those.find(({ backup }) => backup.verification?.problem != null);
    const partly = those.find(({ backup }) => backup.verification?.partly !== undefined);
    const unconfirmed = those.filter(
      ({ report }) => report === null || backupListStaleness(report) !== null,
    );
    return {
      ...summary,
      retention: fates.size === 0 ? null : [...fates].join('; '),
      on: those.map(({ name }) => name).toSorted(),
      ...(unconfirmed.length === 0
        ? {}
        : { unconfirmedOn: unconfirmed.map(({ name }) => name).toSorted() }),
      verifiedAt: verified.toSorted()[0] ?? null,
      problem:
        wrong === undefined
          ? null
          : `on ${wrong.name}: ${wrong.backup.verification?.problem ?? ''}`,
      ...(partly === undefined ? {} : { partly: partly.backup.verification?.partly ?? '' }),
    };
  });
}

export const buildScheduleStatuses = ({ spec, state }: ClusterView): readonly ScheduleStatus[] =>
  spec.backup.schedules.map(({ name, schedule, timeZone, suspend }) => {
    const followed = state.schedules[name];
    const failure = state.scheduleFailures?.find((each) => each.schedule === name);
    return {
      name,
      schedule,
      timeZone,
      suspended: suspend,
      nextDueAt: followed?.nextDueAt ?? null,
      lastDueAt: followed?.last?.dueAt ?? null,
      lastBegunAt: followed?.last?.at ?? null,
      ...(failure && { failure }),
    };
  });
