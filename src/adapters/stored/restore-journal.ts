/**
 * `restore.json` exists on a data volume while a restore is in progress, or the original data
 * directory is kept for an undo.
 */
import { RESTORE_FILE_NAMES, type RestoreJournal } from '../../core/backups/restore/in-place';
import { jsonFile } from './file';
import { OMITTED, VALUES } from './renaming';

export const RESTORE_JOURNAL = jsonFile<RestoreJournal>(RESTORE_FILE_NAMES.journal, {
  fields: {
    [OMITTED]: { replay: null, caveat: null, isBehindAll: false, hasNoOriginal: false },
    phase: { [VALUES]: { undoing: 'going back' } },
  },
});
