/** Translates backup failures into actionable messages. */
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import { errorMessage, OperatingError, type ErrorKind } from '../../core/base/errors';
import { truncate } from '../../core/base/truncate';
import { type Reason } from '../../core/base/reasons';

export const MAX_ERROR_SUMMARY_LENGTH = 1000;
const LINE_MAX_LENGTH = 400;
const HINT_MAX_LENGTH = 300;
const STATEMENT = /(Query|Command) was: /;

interface KnownFailure {
  readonly pattern: RegExp;
  readonly kind: ErrorKind;
  readonly reason: Reason;
  readonly hint: string;
}

/**
 * Known error patterns, which are tried in order. Only English messages need to be matched, because
 * programs run with `LC_ALL=C.UTF-8`.
 */
const KNOWN_FAILURES: readonly KnownFailure[] = [
  {
    pattern: /out of shared memory/,
    kind: 'refused',
    reason: 'LockTableFull',
    hint: 'increase max_locks_per_transaction in spec.postgres.parameters, because pg_dump must lock every table',
  },
  {
    pattern: /standby was promoted during online backup/,
    kind: 'stale',
    reason: 'PromotedMeanwhile',
    hint: 'this server was promoted during the backup; retry the backup',
  },
  {
    pattern: /WAL required by the backup has been removed|WAL segment \w+ has already been removed/,
    kind: 'transient',
    reason: 'WalGone',
    hint: 'WAL required by the backup was removed before the backup finished; retry the backup, or increase max_slot_wal_keep_size',
  },
  {
    pattern: /no space left on device|disk quota exceeded/i,
    kind: 'refused',
    reason: 'ArchiveVolumeFull',
    hint: 'the archive volume is full; enlarge the volume, or retain fewer backups',
  },
  {
    pattern: /exceeds max_wal_senders|all replication slots are in use|too many clients/,
    kind: 'transient',
    reason: 'WalSendersExhausted',
    hint:
      'all WAL senders or replication slots are in use by standbys, clones or other backups; retry later, or increase ' +
      'max_wal_senders and max_replication_slots in spec.postgres.parameters',
  },
  {
    pattern: /checksum error occurred|checksum verification failed/,
    kind: 'refused',
    reason: 'DataDamaged',
    hint: 'this server has corrupt data pages; back up a different server, and reclone this server',
  },
  {
    pattern: /full_page_writes=off/,
    kind: 'refused',
    reason: 'FullPageWritesOff',
    hint: 'backing up a standby requires full_page_writes to be enabled on the primary',
  },
  {
    pattern: /summarize_wal|WAL summar/,
    kind: 'refused',
    reason: 'SummariesMissing',
    hint: 'incremental backups require WAL summaries going back to the parent backup; enable summarize_wal in spec.postgres.parameters, then take a full backup',
  },
  {
    pattern: /conflict with recovery/,
    kind: 'transient',
    reason: 'RecoveryConflict',
    hint: 'the dump conflicted with WAL replay on this standby; take the dump on the primary',
  },
  {
    pattern: /role "[^"]*" does not exist/,
    kind: 'refused',
    reason: 'RoleMissing',
    hint: "create the missing role first, using the definition in the backup's globals.sql file",
  },
  {
    pattern: /is being accessed by other users/,
    kind: 'refused',
    reason: 'DatabaseInUse',
    hint: 'close all sessions in the database, because it must be dropped and recreated',
  },
  {
    pattern: /read-only transaction/,
    kind: 'refused',
    reason: 'NotPrimary',
    hint: 'a dump can be loaded only on the primary',
  },
  {
    // This error occurs if the standby's last restartpoint, where the backup starts, precedes the
    // end of the parent backup.
    pattern: /manifest requires WAL from final timeline/,
    kind: 'refused',
    reason: 'NothingReplayed',
    hint: 'this standby has not replayed enough WAL since the parent backup; take a full backup',
  },
  {
    pattern: /manifest/,
    kind: 'refused',
    reason: 'ParentUnusable',
    hint: 'this server cannot determine which blocks have changed since the parent backup; take a full backup',
  },
  {
    pattern: /not supported by this build|could not set compression worker/,
    kind: 'refused',
    reason: 'CompressionUnavailable',
    hint: 'this PostgreSQL build does not support the compression method; choose a different method',
  },
  {
    pattern:
      /closed the connection|terminating connection|connection to server|could not (receive|read COPY|send)|connection (reset|refused)|SSL SYSCALL|connect E[A-Z]+|connection terminated|backup is not in progress|shutting down|starting up/i,
    kind: 'transient',
    reason: 'ConnectionLost',
    hint: 'PostgreSQL stopped or crashed during the operation; check the server with pgswarm status before you retry',
  },
];

/**
 * Wraps a backup error with a reason code and a hint. Abort errors and errors that are already
 * wrapped are returned unchanged.
 */
export function explainBackupFailure(error: unknown, attempted: string): unknown {
  const isExplained = error instanceof OperatingError && error.code !== 'ProgramFailed';
  const isAbort = error instanceof Error && error.name === 'AbortError';
  if (isExplained || isAbort) return error;
  const summary = summarizeProgramErrors(errorMessage(error));
  // Match the patterns against all error lines except SQL statements, where a table name could
  // cause a false match.
  const causes = errorLines(errorMessage(error)).filter((line) => !STATEMENT.test(line));
  const known = KNOWN_FAILURES.find(({ pattern }) => causes.some((line) => pattern.test(line)));
  if (known === undefined) {
    const failure = new OperatingError('transient', 'ProgramFailed', summary, error);
    return explainPostgresFailure(failure, attempted, 'BackupFailed');
  }
  const { kind, reason, hint } = known;
  return new OperatingError(kind, reason, `${attempted}: ${summary} (${hint})`, error);
}

/**
 * Summarizes a program's errors in at most `MAX_ERROR_SUMMARY_LENGTH` characters, ending with the
 * server's last hint.
 */
export function summarizeProgramErrors(output: string): string {
  const errors = errorLines(output).map((line) => truncate(line, LINE_MAX_LENGTH));
  const hint = output.split('\n').findLast((line) => line.startsWith('HINT: '));
  const hints = hint === undefined ? [] : [truncate(hint, HINT_MAX_LENGTH)];
  return truncate([...new Set([...errors, ...hints])].join('; '), MAX_ERROR_SUMMARY_LENGTH);
}

/**
 * Extracts the error lines from a program's output, omitting progress reports, warnings, hints and
 * the program name.
 */
function errorLines(output: string): readonly string[] {
  const lines = output.split('\n').filter((line) => !/^\s*\d+\/\d+ kB/.test(line));
  const errors = lines.filter((line) => !/^(\w+: )?(warning|notice|hint)/i.test(line));
  return (errors.length > 0 ? errors : lines)
    .map((line) => line.replace(/^pg_\w+: (error: |detail: )?/, '').trim())
    .filter((line) => line !== '');
}
