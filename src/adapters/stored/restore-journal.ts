/**
 * `restore.json` exists on a data volume while a restore is in progress, or the original data
 * directory is kept for an undo.
 */
import { RESTORE_FILE_NAMES, type RestoreJournal } from '../../core/backups/restore/in-place';
import { jsonFile } from './file';
import { OMITTED, VALUES } from './renaming';

const FILE = jsonFile<RestoreJournal>(RESTORE_FILE_NAMES.journal, {
  fields: {
    [OMITTED]: { replay: null, caveat: null, isBehindAll: false, hasNoOriginal: false },
    phase: { [VALUES]: { undoing: 'going back' } },
    replay: { expected: { [OMITTED]: { maxLsn: null } } },
  },
});

export const RESTORE_JOURNAL: typeof FILE = {
  ...FILE,
  read: async (directory) => {
    const journal = await FILE.read(directory);
    if (journal?.replay == null || !('isExact' in journal.replay.expected)) return journal;
    // Version 0.5.0 recorded only whether the two bounds are equal.
    const { isExact, ...end } = journal.replay.expected;
    const expected = { ...end, maxLsn: isExact === true ? end.lsn : null };
    return { ...journal, replay: { ...journal.replay, expected } };
  },
};
