/** Translates backup failures into actionable messages. */
import { explainFailure } from '../../adapters/postgres/failures';
import { messageOf, OperatingError, type ErrorKind } from '../../core/errors';
import { truncate } from '../../core/truncate';

export const COMPLAINTS_MAX = 1000;
const LINE_MAX_LENGTH = 400;
const HINT_MAX_LENGTH = 300;
const STATEMENT = /(Query|Command) was: /;

interface KnownFailure {
  readonly pattern: RegExp;
  readonly kind: ErrorKind;
  readonly reason: string;
  readonly advice: string;
}

/** The first match wins. Messages are in English, because programs run with `LC_ALL=C.UTF-8`. */
const KNOWN: readonly KnownFailure[] = [
  {
    pattern: /out of shared memory/,
    kind: 'refused',
    reason: 'LockTableFull',
    advice: 'a dump locks every table: raise max_locks_per_transaction in spec.postgres.parameters',
  },
  {
    pattern: /standby was promoted during online backup/,
    kind: 'stale',
    reason: 'PromotedMeanwhile',
    advice: 'this server became primary while it was copied: take the backup again',
  },
  {
    pattern: /WAL of the copy is gone/,
    kind: 'transient',
    reason: 'WalGone',
    advice:
      'more was written meanwhile than is kept: take it again, or raise max_slot_wal_keep_size',
  },
  {
    pattern: /no space left on device|disk quota exceeded/i,
    kind: 'refused',
    reason: 'ArchiveVolumeFull',
    advice: 'the archive volume is full: make it larger, or let go of old backups',
  },
  {
    pattern: /exceeds max_wal_senders|all replication slots are in use|too many clients/,
    kind: 'transient',
    reason: 'WalSendersExhausted',
    advice:
      'standbys, clones and other backups have them all: wait for one to end, or raise ' +
      'max_wal_senders and max_replication_slots in spec.postgres.parameters',
  },
  {
    pattern: /checksum error occurred|checksum verification failed/,
    kind: 'refused',
    reason: 'DataDamaged',
    advice:
      'pages of this server are damaged on its disk: back up another server, and clone this one again',
  },
  {
    pattern: /full_page_writes=off/,
    kind: 'refused',
    reason: 'FullPageWritesOff',
    advice: 'a standby can be backed up only while its primary has full_page_writes on',
  },
  {
    pattern: /summarize_wal|WAL summar/,
    kind: 'refused',
    reason: 'SummariesMissing',
    advice:
      'an incremental backup needs summarize_wal: on in spec.postgres.parameters since before its parent: turn it on, and take a full one first',
  },
  {
    pattern: /conflict with recovery/,
    kind: 'transient',
    reason: 'RecoveryConflict',
    advice: 'replay on this standby needed what the dump was reading: dump the primary',
  },
  {
    pattern: /role "[^"]*" does not exist/,
    kind: 'refused',
    reason: 'RoleMissing',
    advice: 'create it first; globals.sql of the backup says how it was',
  },
  {
    pattern: /is being accessed by other users/,
    kind: 'refused',
    reason: 'DatabaseInUse',
    advice: 'end the sessions in that database: it is dropped and made anew',
  },
  {
    pattern: /read-only transaction/,
    kind: 'refused',
    reason: 'NotPrimary',
    advice: 'a dump is restored on the primary',
  },
  {
    // The backup starts at the standby's last restartpoint, which precedes the end of the parent
    // backup.
    pattern: /manifest requires WAL from final timeline/,
    kind: 'refused',
    reason: 'NothingReplayed',
    advice: 'this standby has replayed too little since that backup: take a full one',
  },
  {
    pattern: /manifest/,
    kind: 'refused',
    reason: 'ParentUnusable',
    advice: 'the changes since that backup are not known here: take a full one',
  },
  {
    pattern: /not supported by this build|could not set compression worker/,
    kind: 'refused',
    reason: 'CompressionUnavailable',
    advice: 'this PostgreSQL was built without it: choose another compression',
  },
  {
    pattern:
      /closed the connection|terminating connection|connection to server|could not (receive|read COPY|send)|connection (reset|refused)|SSL SYSCALL|connect E[A-Z]+|connection terminated|backup is not in progress|shutting down|starting up/i,
    kind: 'transient',
    reason: 'ConnectionLost',
    advice: 'PostgreSQL was stopped or failed meanwhile: nothing was kept; it is tried again',
  },
];

/**
 * Adds a reason and a hint. Aborts and errors that are already explained are returned unchanged.
 */
export function explainBackupFailure(error: unknown, attempted: string): unknown {
  const isExplained = error instanceof OperatingError && error.code !== 'ProgramFailed';
  const isAbort = error instanceof Error && error.name === 'AbortError';
  if (isExplained || isAbort) return error;
  const words = complaintsOf(messageOf(error));
  // Classify the complete output, except statements: a table name could match any pattern.
  const causes = errorLines(messageOf(error)).filter((line) => !STATEMENT.test(line));
  const known = KNOWN.find(({ pattern }) => causes.some((line) => pattern.test(line)));
  if (known === undefined) {
    const failure = new OperatingError('transient', 'ProgramFailed', words, error);
    return explainFailure(failure, { attempted, otherwise: 'BackupFailed' });
  }
  const { kind, reason, advice } = known;
  return new OperatingError(kind, reason, `${attempted}: ${words} (${advice})`, error);
}

/** A program's errors in at most COMPLAINTS_MAX characters, ending with the server's last hint. */
export function complaintsOf(output: string): string {
  const errors = errorLines(output).map((line) => truncate(line, LINE_MAX_LENGTH));
  const hint = output.split('\n').findLast((line) => line.startsWith('HINT: '));
  const hints = hint === undefined ? [] : [truncate(hint, HINT_MAX_LENGTH)];
  return truncate([...new Set([...errors, ...hints])].join('; '), COMPLAINTS_MAX);
}

/** Omits progress reports, warnings, hints and the program's name. */
function errorLines(output: string): readonly string[] {
  const lines = output.split('\n').filter((line) => !/^\s*\d+\/\d+ kB/.test(line));
  const errors = lines.filter((line) => !/^(\w+: )?(warning|notice|hint)/i.test(line));
  return (errors.length > 0 ? errors : lines)
    .map((line) => line.replace(/^pg_\w+: (error: |detail: )?/, '').trim())
    .filter((line) => line !== '');
}
