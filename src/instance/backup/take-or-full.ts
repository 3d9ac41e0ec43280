/**
 * Falls back to a full backup if an incremental one is impossible, e.g. because WAL summaries are
 * missing or a standby has replayed too little since the parent backup.
 */
import { type Log } from '../../adapters/log';
import { type CataloguedBackup } from '../../core/backup/backup';
import { OperatingError } from '../../core/errors';
import { takeBackup } from './take';
import { type TakeOptions } from './taking';

/**
 * Errors that do not trigger the fallback, because they are transient or affect full backups too.
 */
const NOT_OF_THE_PARENT: readonly string[] = [
  'ArchiveVolumeFull',
  'BackupBusy',
  'CompressionUnavailable',
  'ConnectionLost',
  'DataDamaged',
  'FullPageWritesOff',
  'MethodUnsuitable',
  'NoDatabase',
  'NoRoom',
  'OtherDatabase',
  'PromotedMeanwhile',
  'TablespaceOutside',
  'WalGone',
  'WalSendersExhausted',
];

export async function takeOrFull(options: TakeOptions, log: Log): Promise<CataloguedBackup> {
  const { order } = options;
  try {
    return await takeBackup(options);
  } catch (error) {
    if (order.parent === null || !isOfParent(error)) throw error;
    const { id, because } = order;
    log.warn('A full backup is taken instead', { id, error: error.message });
    const reason = WORDS[error.code] ?? `no incremental one can be taken: ${error.message}`;
    const full = { ...order, parent: null, because: `${because}; full, since ${reason}` };
    return await takeBackup({ ...options, order: full });
  }
}

const WORDS: Readonly<Record<string, string>> = {
  SummariesMissing: 'WAL was not summarized all the time',
  NothingReplayed: 'this standby has replayed too little since the one before',
  BackupUnknown: 'the one before is not here any more',
};

const isOfParent = (error: unknown): error is OperatingError =>
  error instanceof OperatingError && !NOT_OF_THE_PARENT.includes(error.code);
