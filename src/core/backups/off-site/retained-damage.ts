/** Finds missing objects among the backups and the WAL that the store's own policy retains. */
import { computeReplayRanges, isUsableBackup, selectBaseBackups } from '../archive/backups';
import { describeSegmentRange } from '../archive/inventory';
import { newestTimelineHistory } from '../../postgres/timelines';
import { type PrunableArchive } from '../retention/pruning';
import { decideByAnyClock, type ClockedPolicy } from '../retention/any-clock';

export interface RetainedDamage {
  /** Backups that lack a part, and that this server cannot upload again. They must not be deleted. */
  readonly incompleteIds: readonly string[];
  /** Those among them that were once complete. The others may be interrupted uploads. */
  readonly damagedIds: readonly string[];
  /** Describes the first gap in the WAL that follows a retained backup. */
  readonly gap: string | null;
}

export const NO_RETAINED_DAMAGE: RetainedDamage = { incompleteIds: [], damagedIds: [], gap: null };

/** `store.backups` includes the incomplete ones, so that the policy decides whether they matter. */
export function findRetainedDamage(
  store: PrunableArchive,
  incomplete: readonly { readonly id: string; readonly hasFinalPart: boolean }[],
  policy: ClockedPolicy,
): RetainedDamage {
  const kept = decideByAnyClock(store, [], policy).filter(({ verdict }) => verdict === 'keep');
  const withWal = kept.flatMap(({ id, isWithoutWal }) => (isWithoutWal === true ? [] : id));
  const contents = { ...store, backups: selectBaseBackups(store.backups) };
  const [gap = null] = computeReplayRanges(contents, newestTimelineHistory(store.histories))
    .filter(isUsableBackup)
    .flatMap(({ backup: { id }, missingSegments }) =>
      missingSegments === null || !withWal.includes(id)
        ? []
        : `recovery from backup ${id} ends early, because the store is missing ${describeSegmentRange(missingSegments, store.segmentBytes)}`,
    );
  const retained = incomplete.filter(({ id }) => kept.some((each) => each.id === id));
  return {
    incompleteIds: retained.map(({ id }) => id),
    // The final part is uploaded last and deleted first.
    damagedIds: retained.flatMap(({ id, hasFinalPart }) => (hasFinalPart ? id : [])),
    gap,
  };
}
