/** Decides when the archive of a retired database system may be deleted. */
import { selectReportedBackups } from '../backup';
import { markDependentBackupsCorrupt } from '../damage';
import { type BackupSummary } from '../../model/types/backup';
import { type RetentionSpec } from '../../model/spec/spec';
import { type RetiredSystem } from '../../model/types/major-upgrade';

/** A system identifier begins with the time of its creation, so an undo leads to a lower one. */
export const isUndoneSystem = (system: string, current: string | null): boolean =>
  current !== null && BigInt(system) > BigInt(current);

export const systemCreationMs = (system: string): number => Number(BigInt(system) >> 32n) * 1000;

/** Counts the intact physical backups since `sinceMs` that a report omits. */
export function countUnreportedBackups(listed: readonly BackupSummary[], sinceMs: number): number {
  const backups = markDependentBackupsCorrupt(listed);
  const reported = new Set(selectReportedBackups(backups));
  return backups
    .filter((each) => !reported.has(each) && Date.parse(each.stoppedAt) > sinceMs)
    .filter(
      ({ method, verification, isUnverified }) =>
        method !== 'dump' && verification?.problem == null && isUnverified !== true,
    ).length;
}

/**
 * A retired archive expires as a whole, once the current system's backups satisfy every retention
 * rule without it. Without a rule, it never expires. After an undo, the backups from before the
 * upgrade do not count. `unlisted` is the result of `countUnreportedBackups`.
 */
export function hasRetiredArchiveExpired(
  {
    at,
    hasDumps,
    isUndone = false,
    unlisted = 0,
  }: RetiredSystem & { readonly isUndone?: boolean; readonly unlisted?: number },
  backups: readonly Pick<BackupSummary, 'id' | 'method' | 'stoppedAt'>[],
  { keep, maxAgeMs }: Pick<RetentionSpec, 'keep' | 'maxAgeMs'>,
  now: string,
): boolean {
  if (keep === null && maxAgeMs === null) return false;
  const later = backups.filter(
    ({ stoppedAt }) => !isUndone || Date.parse(stoppedAt) > Date.parse(at),
  );
  const hasEnough = (isDump: boolean): boolean => {
    const ids = later.filter(({ method }) => (method === 'dump') === isDump).map(({ id }) => id);
    return new Set(ids).size + (isDump ? 0 : unlisted) >= (keep ?? 1);
  };
  const isOutsideWindow = maxAgeMs === null || Date.parse(now) - Date.parse(at) > maxAgeMs;
  return isOutsideWindow && hasEnough(false) && (!hasDumps || hasEnough(true));
}
