/**
 * Falls back to a full backup if an incremental one is impossible, e.g. because WAL summaries are
 * missing or a standby has replayed too little WAL since the parent backup.
 */
import { type Log } from '../../adapters/log';
import { type CataloguedBackup } from '../../core/model/types/backup';
import { OperatingError } from '../../core/base/errors';
import { takeBackup } from './take-backup';
import { type TakeBackupOptions } from './backup-context';
import { INCREMENTAL_DEFECT } from '../../core/backups/incremental-defect';
import { type Reason } from '../../core/base/reasons';

/**
 * Errors that do not trigger the fallback, because they are transient or affect full backups too.
 */
const NO_FALLBACK_CODES: readonly Reason[] = [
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

export async function takeBackupWithFallback(
  options: TakeBackupOptions,
  log: Log,
): Promise<CataloguedBackup> {
  const { order } = options;
  try {
    return await takeBackup(options);
  } catch (error) {
    if (order.parent === null || !isIncrementalFailure(error)) throw error;
    const { id, because } = order;
    log.warn('Could not take an incremental backup; taking a full backup instead', {
      id,
      error: error.message,
    });
    const reason =
      FALLBACK_REASONS[error.code] ?? `the incremental backup failed: ${error.message}`;
    const full = {
      ...order,
      parent: null,
      because: `${because}; taken as a full backup because ${reason}`,
    };
    return await takeBackup({ ...options, order: full });
  }
}

const FALLBACK_REASONS: Readonly<Partial<Record<Reason, string>>> = {
  SummariesMissing: 'WAL summaries do not cover the entire period since the parent backup',
  NothingReplayed: 'this standby has not replayed enough WAL since the parent backup',
  IncrementalUnsafe: INCREMENTAL_DEFECT,
  TimelineUnreachable: 'the parent backup contains changes of an abandoned timeline',
  BackupUnknown: 'the parent backup no longer exists on this server',
};

const isIncrementalFailure = (error: unknown): error is OperatingError =>
  error instanceof OperatingError && !NO_FALLBACK_CODES.includes(error.code);
