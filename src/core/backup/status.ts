/** Backups and their schedules as they appear in the cluster status. */
import { backupListStaleness } from '../conditions/evidence';
import { type View } from '../situation';
import { type BackupSummary } from './task';

export interface BackupStatus extends Omit<BackupSummary, 'verification'> {
  /** Servers whose archive volume has it; sorted. */
  readonly on: readonly string[];
  /** The servers in `on` that have not confirmed their copy recently; absent if all have. */
  readonly unconfirmedOn?: readonly string[];
  /** When it was last compared with its manifest, where that is longest ago; copies are compared by hash. */
  readonly verifiedAt: string | null;
  /** What is wrong with it, and where. */
  readonly problem: string | null;
  /** What was not tried of it, and why; absent: nothing. */
  readonly partly?: string;
}

export interface ScheduleStatus {
  readonly name: string;
  readonly schedule: string;
  readonly timeZone: string;
  readonly suspended: boolean;
  /** ISO 8601; in the past: it waits. null: it is suspended, or not followed yet. */
  readonly nextDueAt: string | null;
  /** The last moment that a backup was asked for, and when that was. */
  readonly lastDueAt: string | null;
  readonly lastBegunAt: string | null;
}

export function backupsOf({ servers }: View): readonly BackupStatus[] {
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
    const verified = those.flatMap(({ backup }) => backup.verification?.at ?? []);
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

export const schedulesOf = ({ spec, state }: View): readonly ScheduleStatus[] =>
  spec.backup.schedules.map(({ name, schedule, timeZone, suspend }) => {
    const followed = state.schedules[name];
    return {
      name,
      schedule,
      timeZone,
      suspended: suspend,
      nextDueAt: followed?.nextDueAt ?? null,
      lastDueAt: followed?.last?.dueAt ?? null,
      lastBegunAt: followed?.last?.at ?? null,
    };
  });
