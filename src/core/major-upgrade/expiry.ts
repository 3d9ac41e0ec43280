/** Decides when the archive of a retired database system may be deleted. */
import { type BackupSummary } from '../backup/types';
import { type RetentionSpec } from '../spec/spec';
import { type RetiredSystem } from './types';

/** A system identifier begins with the time of its creation, so an undo leads to a lower one. */
export const isUndoneSystem = (system: string, current: string | null): boolean =>
  current !== null && BigInt(system) > BigInt(current);

export const systemCreationMs = (system: string): number => Number(BigInt(system) >> 32n) * 1000;

/**
 * A retired archive expires as a whole, once the current system's backups satisfy every retention
 * rule without it. Without a rule, it never expires. After an undo, the backups from before the
 * upgrade do not count.
 */
export function hasRetiredArchiveExpired(
  { at, hasDumps, isUndone = false }: RetiredSystem & { readonly isUndone?: boolean },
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
    return new Set(ids).size >= (keep ?? 1);
  };
  const isOutsideWindow = maxAgeMs === null || Date.parse(now) - Date.parse(at) > maxAgeMs;
  return isOutsideWindow && hasEnough(false) && (!hasDumps || hasEnough(true));
}
