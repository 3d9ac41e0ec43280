/** Decides when the archive of a retired database system may be deleted. */
import { type BackupSummary } from '../backup/task';
import { type RetentionSpec } from '../spec/spec';
import { type RetiredSystem } from './task';

/**
 * A retired archive expires as a whole, once the current system's backups satisfy every retention
 * rule without it. Without a rule, it never expires.
 */
export function hasRetiredArchiveExpired(
  { at, hasDumps }: RetiredSystem,
  backups: readonly Pick<BackupSummary, 'id' | 'method'>[],
  { keep, maxAgeMs }: Pick<RetentionSpec, 'keep' | 'maxAgeMs'>,
  now: string,
): boolean {
  if (keep === null && maxAgeMs === null) return false;
  const hasEnough = (isDump: boolean): boolean => {
    const ids = backups.filter(({ method }) => (method === 'dump') === isDump).map(({ id }) => id);
    return new Set(ids).size >= (keep ?? 1);
  };
  const isOutsideWindow = maxAgeMs === null || Date.parse(now) - Date.parse(at) > maxAgeMs;
  return isOutsideWindow && hasEnough(false) && (!hasDumps || hasEnough(true));
}
