/** Determines how a corrupt backup copy affects restores, retention and dependent backups. */
import { describeAbandonedParent, resolveBackupChain, selectBaseBackups } from './archive/backups';
import { type TimelineHistory } from '../postgres/timelines';
import { isPhysicalBackup } from './backup';
import { type BackupSummary, type CataloguedBackup } from '../model/types/backup';

export const isBackupCorrupt = ({
  verification,
}: Pick<CataloguedBackup, 'verification'>): boolean => verification?.isCorrupt === true;

/** Returns the backup list as it would be after all corrupt copies have been repaired. */
export const clearBackupCorruptionFlags = (
  backups: readonly BackupSummary[],
): readonly BackupSummary[] =>
  backups.map((backup) => (isBackupCorrupt(backup) ? { ...backup, verification: null } : backup));

/**
 * Marks incremental backups as damaged if they depend on a corrupt copy. `backups` must be sorted
 * oldest first.
 */
export function markDependentBackupsCorrupt(
  backups: readonly BackupSummary[],
): readonly BackupSummary[] {
  const causes = new Map<string | null, BackupSummary>();
  return backups.map((backup) => {
    const cause = isBackupCorrupt(backup) ? backup : causes.get(backup.parent);
    if (cause?.verification == null) return backup;
    causes.set(backup.id, cause);
    if (cause === backup) return backup;
    const problem = `depends on the damaged backup ${cause.id}`;
    return { ...backup, verification: { at: cause.verification.at, problem } };
  });
}

/** Marks the incremental backups that have an ancestor outside their own timeline history. */
export function markAbandonedChains(
  backups: readonly BackupSummary[],
  findHistory: (timeline: number) => TimelineHistory | null,
): readonly BackupSummary[] {
  const physical = selectBaseBackups(clearBackupCorruptionFlags(backups));
  return backups.map((backup) => {
    const own = backup.parent === null ? undefined : physical.find(({ id }) => id === backup.id);
    const lineage = own === undefined ? null : findHistory(own.timeline);
    if (own === undefined || lineage === null) return backup;
    const problem = describeAbandonedParent(resolveBackupChain(own, physical).chain, lineage);
    if (problem === null) return backup;
    return { ...backup, verification: { at: backup.stoppedAt, problem, hasAbandonedParent: true } };
  });
}

/** Describes the newest corrupt backup on this server, or returns null if there is none. */
export function describeCorruptBackup(backups: readonly CataloguedBackup[]): string | null {
  const newest = backups.findLast(isBackupCorrupt);
  if (newest === undefined) return null;
  return `this server's copy of backup ${newest.id} is ${newest.verification?.problem ?? ''}`;
}

/**
 * Returns the IDs of the backups to verify before deleting `expired`: the oldest and newest usable
 * backups in `remaining` that are of the same kind as `expired` (physical or dump), plus the
 * backups that they depend on. `remaining` must be sorted oldest first.
 */
export function selectBackupsToVerify(
  expired: BackupSummary,
  remaining: readonly BackupSummary[],
): readonly string[] {
  const usable = markDependentBackupsCorrupt(remaining).filter(
    ({ method, verification, isUnverified }) =>
      isPhysicalBackup(method) === isPhysicalBackup(expired.method) &&
      verification?.problem == null &&
      isUnverified !== true,
  );
  const needed = new Set<string | null | undefined>([usable[0]?.id, usable.at(-1)?.id]);
  for (const { id, parent } of usable.toReversed()) if (needed.has(id)) needed.add(parent);
  return usable.map(({ id }) => id).filter((id) => needed.has(id));
}
