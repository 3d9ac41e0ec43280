/**
 * The file system steps of a major upgrade on one data volume, which contains:
 *
 *     upgrade.json            the journal
 *     pgdata.new              being filled or deleted; always safe to remove
 *     pgdata.upgraded         a complete directory that is about to replace pgdata
 *     pgdata                  the active data directory
 *     pgdata.before-upgrade   the previous data directory, kept for undo
 *     pgdata.undo             a base backup with all later WAL, for an undo after files were linked;
 *                             without a journal, data that is waiting to be deleted
 *     upgrade-bundle          on the primary: what a standby needs to link its own files
 *
 * The next step depends only on the journal's phase and on which directories exist, so the steps
 * resume after a crash.
 */
import { type KeptDataReport } from '../../model/protocol/major-upgrade';

export const UPGRADE_FILE_NAMES = {
  data: 'pgdata',
  staging: 'pgdata.new',
  upgraded: 'pgdata.upgraded',
  before: 'pgdata.before-upgrade',
  undo: 'pgdata.undo',
  bundle: 'upgrade-bundle',
  journal: 'upgrade.json',
} as const;

export type UpgradeJournalPhase =
  | 'swapping'
  | 'swapped'
  /** The undo copy replaces the linked previous directory. `reverting` follows. */
  | 'unlinking'
  | 'reverting'
  | 'releasing';

export interface UpgradeJournal extends Pick<
  KeptDataReport,
  'hasRun' | 'conversion' | 'end' | 'undoWalBytes'
> {
  readonly phase: UpgradeJournalPhase;
  /** The system identifiers of the previous and the new data directory. */
  readonly before: string;
  readonly after: string;
  /** Whether the previous data directory remains usable after the new one has been started. */
  readonly isIndependent: boolean;
  /** The number and total size of the files in the completed undo copy. */
  readonly undoSize?: string;
}

type Directory = Exclude<keyof typeof UPGRADE_FILE_NAMES, 'journal'>;

export type UpgradeFileStep =
  | { readonly kind: 'rename'; readonly from: Directory; readonly to: Directory }
  | { readonly kind: 'remove'; readonly name: Directory }
  | { readonly kind: 'finish-swap' | 'begin-revert' | 'finish-revert' | 'remove-journal' };

type Has = (name: Directory) => boolean;

const rename = (from: Directory, to: Directory): UpgradeFileStep => ({ kind: 'rename', from, to });

function removeFirst(names: readonly Directory[], has: Has): UpgradeFileStep | null {
  const name = names.find(has);
  return name === undefined ? null : { kind: 'remove', name };
}

const NEXT: Readonly<Record<UpgradeJournalPhase | 'none', (has: Has) => UpgradeFileStep | null>> = {
  none: (has) => removeFirst(['upgraded', 'bundle'], has),
  swapping: (has) => {
    if (!has('upgraded')) return { kind: 'finish-swap' };
    return has('data') ? rename('data', 'before') : rename('upgraded', 'data');
  },
  swapped: () => null,
  unlinking: (has) =>
    has('undo')
      ? (removeFirst(['before'], has) ?? rename('undo', 'before'))
      : { kind: 'begin-revert' },
  reverting: (has) => {
    if (!has('before')) return removeFirst(['upgraded'], has) ?? { kind: 'finish-revert' };
    if (!has('data')) return rename('before', 'data');
    return removeFirst(['staging'], has) ?? rename('data', 'staging');
  },
  releasing: (has) => removeFirst(['before', 'undo'], has) ?? { kind: 'remove-journal' },
};

/** Returns the next step for the given directory entries, or null if nothing remains to be done. */
export const nextUpgradeFileStep = (
  present: readonly string[],
  phase: UpgradeJournalPhase | null,
): UpgradeFileStep | null =>
  NEXT[phase ?? 'none']((name) => present.includes(UPGRADE_FILE_NAMES[name]));

/** Whether the new version may have written to the files of the previous data directory. */
export const needsUndoCopy = ({ hasRun, isIndependent }: UpgradeJournal): boolean =>
  hasRun && !isIndependent;

export function describeKeptData(
  journal: UpgradeJournal,
  present: readonly string[],
): KeptDataReport {
  const { phase, before, hasRun, conversion, end, undoWalBytes } = journal;
  const isUsable = needsUndoCopy(journal)
    ? undoWalBytes !== undefined && present.includes(UPGRADE_FILE_NAMES.undo)
    : present.includes(UPGRADE_FILE_NAMES.before);
  return {
    systemIdentifier: before,
    hasRun,
    canRevert: phase === 'swapped' && isUsable,
    ...(end === undefined ? {} : { end }),
    ...(conversion === undefined ? {} : { conversion }),
    ...(undoWalBytes === undefined ? {} : { undoWalBytes }),
  };
}
