/** Backups and their schedules as they appear in the cluster status. */
import { omitUndefined } from '../base/objects';
import { checkBackupListStaleness } from '../model/evidence';
import { type ClusterView } from '../model/situation';
import { type BackupSummary, type ScheduleFailure } from '../model/types/backup';
import { keepsMoreOffSite } from '../backups/off-site/uploader';
import { findOffSiteCatalogue, findOffSiteStore } from '../backups/off-site/status';
import { type PublishedBackupResult } from './published';

export interface BackupStatus extends Omit<BackupSummary, 'verification'> {
  /** The servers whose archive volumes hold the backup, sorted by name. */
  readonly on: readonly string[];
  /** Set if the off-site store is known to have the backup. */
  readonly offSite?: true;
  /**
   * The servers that reported a copy of this backup, but whose backup list is now out of date.
   * Absent if there are none.
   */
  readonly unconfirmedOn?: readonly string[];
  /**
   * When the backup was last verified. If several servers hold a copy, this is the oldest of their
   * verification times. Copies are verified by checksum rather than against the manifest.
   */
  readonly verifiedAt: string | null;
  /** The verification error and the server that reported it. */
  readonly problem: string | null;
  /** Which checks were skipped during verification, and why. Absent if all checks ran. */
  readonly partly?: string;
}

export interface ScheduleStatus {
  readonly name: string;
  readonly schedule: string;
  readonly timeZone: string;
  readonly suspended: boolean;
  /**
   * When the next backup is due (ISO 8601). A time in the past means that the backup is waiting to
   * start. Null if the schedule is suspended or the operator has not processed it yet.
   */
  readonly nextDueAt: string | null;
  /**
   * When the last backup was due. `lastBegunAt` is when the operator actually requested that
   * backup.
   */
  readonly lastDueAt: string | null;
  readonly lastBegunAt: string | null;
  /** The schedule's unresolved failure, if any. */
  readonly failure?: Omit<ScheduleFailure, 'isCancelled'> & PublishedBackupResult;
}

const NEWEST_DUMP = 'kept: newest dump';

export function buildBackupStatuses(view: ClusterView): readonly BackupStatus[] {
  const all = new Map(listLocalBackups(view).map((each) => [each.id, each]));
  for (const { verification, ...stored } of findOffSiteCatalogue(view)?.backups ?? []) {
    const local = all.get(stored.id);
    // Without a policy of its own, the store is about to delete a backup that no server has.
    if (local === undefined && !keepsMoreOffSite(view.spec)) continue;
    all.set(stored.id, {
      ...(local ?? { ...stored, on: [], verifiedAt: null, problem: verification?.problem ?? null }),
      offSite: true,
    });
  }
  for (const { verification: _, ...lost } of findOffSiteStore(view)?.lostBackups ?? []) {
    if (all.has(lost.id)) continue;
    const problem = 'off site: a part is missing, damaged or cannot be decrypted';
    all.set(lost.id, { ...lost, on: [], verifiedAt: null, problem });
  }
  return [...all.values()].toSorted((a, b) => (a.id < b.id ? -1 : 1));
}

function listLocalBackups({ servers }: ClusterView): readonly BackupStatus[] {
  const copies = servers.flatMap(({ name, report, lastReport }) =>
    (lastReport?.backups ?? []).map((backup) => ({ name, report, backup })),
  );
  const ids = [...new Set(copies.map(({ backup }) => backup.id))].toSorted();
  return ids.flatMap((id) => {
    const backupCopies = copies.filter(({ backup }) => backup.id === id);
    const [first] = backupCopies;
    if (first === undefined) return [];
    const { verification: _, ...summary } = first.backup;
    // Omit the retention reason NEWEST_DUMP if any server has a newer dump. Servers that have not
    // processed the newer dump yet still report the older dump as the newest.
    const hasLaterDump = copies.some(
      ({ backup }) => backup.retention === NEWEST_DUMP && backup.stoppedAt > summary.stoppedAt,
    );
    const retentionDecisions = new Set(
      backupCopies.flatMap(({ backup }) => backup.retention ?? []),
    );
    if (hasLaterDump) retentionDecisions.delete(NEWEST_DUMP);
    const verified = backupCopies.flatMap(({ backup }) =>
      backup.verification?.problem === null ? backup.verification.at : [],
    );
    const problems = backupCopies.flatMap(({ name, backup: { verification } }) =>
      verification?.problem == null ? [] : `on ${name}: ${verification.problem}`,
    );
    const [partly] = backupCopies.flatMap(({ backup }) => backup.verification?.partly ?? []);
    const unconfirmed = backupCopies.filter(
      ({ report }) => report === null || checkBackupListStaleness(report) !== null,
    );
    return {
      ...summary,
      retention: retentionDecisions.size === 0 ? null : [...retentionDecisions].join('; '),
      on: backupCopies.map(({ name }) => name).toSorted(),
      ...(unconfirmed.length === 0
        ? {}
        : { unconfirmedOn: unconfirmed.map(({ name }) => name).toSorted() }),
      verifiedAt: verified.toSorted()[0] ?? null,
      problem: problems[0] ?? null,
      ...omitUndefined({ partly }),
    };
  });
}

export const buildScheduleStatuses = ({ spec, state }: ClusterView): readonly ScheduleStatus[] =>
  spec.backup.schedules.map(({ name, schedule, timeZone, suspend }) => {
    const scheduleState = state.schedules[name];
    const failure = state.scheduleFailures.find((each) => each.schedule === name);
    return {
      name,
      schedule,
      timeZone,
      suspended: suspend,
      nextDueAt: scheduleState?.nextDueAt ?? null,
      lastDueAt: scheduleState?.last?.dueAt ?? null,
      lastBegunAt: scheduleState?.last?.at ?? null,
      ...(failure && { failure }),
    };
  });
