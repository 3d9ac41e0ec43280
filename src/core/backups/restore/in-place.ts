/**
 * The file system steps of a reversible in-place restore. The data directory is set aside and
 * replaced by a copy restored from a backup. The user can then inspect it, try a different target,
 * undo the restore or accept it. During a restore, the data volume contains:
 *
 *     restore.json              the journal, which records the target and the current phase
 *     pgdata.new                being filled or deleted; always safe to remove
 *     pgdata.restored           a complete copy that is about to replace pgdata
 *     pgdata                    the active data directory
 *     pgdata.before-restore     the original data directory, kept for undo
 *     rewinding                 marks the original as unusable, and is deleted with it
 *
 * Every step is crash-safe. The next step depends only on which directories exist and on the phase
 * in the journal, so the restore can resume after a crash. The journal is authoritative: a restored
 * copy without a journal is deleted, and the original data directory is removed only after the
 * journal records that the restore was accepted.
 */
import { type ExpectedReplayEnd, type ReplayRange } from './replay-range';
import { type RestoreTarget } from '../../model/types/restore';

export const RESTORE_FILE_NAMES = {
  data: 'pgdata',
  staging: 'pgdata.new',
  restored: 'pgdata.restored',
  before: 'pgdata.before-restore',
  journal: 'restore.json',
  rewinding: 'rewinding',
} as const;

/**
 * The phases of an in-place restore. `restored` lasts until the user makes a decision, and the
 * others are transitional.
 */
export type RestorePhase = 'swapping' | 'restored' | 'undoing' | 'accepting';

/** The contents of `restore.json`. */
export interface RestoreJournal {
  readonly id: string;
  /** The backup ID. */
  readonly backup: string;
  readonly target: RestoreTarget;
  /** Null if unknown, because a version before 0.5.0 began the restore. */
  readonly replay: { readonly wal: ReplayRange; readonly expected: ExpectedReplayEnd } | null;
  /** When the restore started, in ISO 8601. */
  readonly startedAt: string;
  readonly phase: RestorePhase;
  /**
   * A warning that explains how the effective recovery target differs from the requested one. Null
   * if they are the same.
   */
  readonly caveat: string | null;
  /** Whether the recovery target appears to lie after the last WAL record. See `RestorePlan`. */
  readonly isBehindAll: boolean;
  /** Whether the volume had no data directory. An undo then empties the volume again. */
  readonly hasNoOriginal: boolean;
}

type Name = 'data' | 'staging' | 'restored' | 'before' | 'rewinding';

export type RestoreStep =
  | { readonly kind: 'rename'; readonly from: Name; readonly to: Name }
  | { readonly kind: 'remove'; readonly name: Name }
  /** Records in the journal that the swap is complete. */
  | { readonly kind: 'finish-swap' }
  | { readonly kind: 'remove-journal' };

type Has = (name: Name) => boolean;

/** Chooses the next step in each phase. `none` applies if there is no journal. */
const NEXT: Readonly<Record<RestorePhase | 'none', (has: Has) => RestoreStep | null>> = {
  none: (has) => removeFirst(['restored'], has),
  swapping: (has) => {
    if (!has('restored')) return { kind: 'finish-swap' };
    if (!has('data')) return rename('restored', 'data');
    // Discard the result of an earlier attempt. Only the original data directory is kept.
    return has('before') ? discardData(has) : rename('data', 'before');
  },
  restored: (has) => removeFirst(['restored', 'staging'], has),
  undoing: (has) => {
    if (!has('before')) {
      return removeFirst(['restored', 'staging'], has) ?? { kind: 'remove-journal' };
    }
    return has('data') ? discardData(has) : rename('before', 'data');
  },
  accepting: (has) =>
    removeFirst(['before', 'rewinding', 'restored', 'staging'], has) ?? { kind: 'remove-journal' },
};

/** The next step for the given directory entries, or null if there is nothing left to do. */
export const nextRestoreStep = (
  present: readonly string[],
  phase: RestorePhase | null,
): RestoreStep | null =>
  NEXT[phase ?? 'none']((name) => present.includes(RESTORE_FILE_NAMES[name]));

/**
 * Whether this phase swaps directories, in which case the data directory may be briefly absent
 * between two renames.
 */
export const isDirectorySwapPhase = (phase: RestorePhase): boolean =>
  phase === 'swapping' || phase === 'undoing';

const rename = (from: Name, to: Name): RestoreStep => ({ kind: 'rename', from, to });
const remove = (name: Name): RestoreStep => ({ kind: 'remove', name });

const discardData = (has: Has): RestoreStep =>
  has('staging') ? remove('staging') : rename('data', 'staging');

function removeFirst(names: readonly Name[], has: Has): RestoreStep | null {
  const name = names.find(has);
  return name === undefined ? null : remove(name);
}
