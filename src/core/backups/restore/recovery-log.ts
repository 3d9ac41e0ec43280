/**
 * Extracts recovery progress from PostgreSQL's log. Only the log shows why recovery ended, since an
 * unreached target and an unreadable segment produce the same exit code. The patterns match the
 * English messages of versions 15 to 17 (access/transam/xlogrecovery.c).
 */
import { parseWalFileName } from '../archive/wal-files';
import { type Lsn } from '../../postgres/lsn';

export interface RecoveryLog {
  readonly redoFromLsn: Lsn | null;
  /** The LSN in the latest progress message. */
  readonly progressLsn: Lsn | null;
  /** The start of the last replayed record. */
  readonly redoDoneLsn: Lsn | null;
  /** The completion time of the last replayed transaction, in ISO 8601. */
  readonly lastTransactionAt: string | null;
  /**
   * The message that PostgreSQL logged on reaching the recovery target, such as `recovery stopping
   * before commit of transaction 731, …`.
   */
  readonly stop: string | null;
  /** The last segment restored from the archive, or null if there was none. */
  readonly lastRestored: string | null;
  /** The WAL corruption error that stopped replay, or null if the WAL ended normally. */
  readonly damage: string | null;
  readonly failure: string | null;
  /**
   * The last line printed by `restore_command`. Any line that is not in PostgreSQL's log format is
   * assumed to come from that command.
   */
  readonly restoreCommandOutput: string | null;
}

/** A log message as assembled by `LogReader`. */
export interface RecoveryLogEntry {
  /** The severity, such as `LOG` or `FATAL`. */
  readonly level: string;
  readonly message: string;
  /** Additional fields, such as `backend`, `pid`, `detail` and `hint`. */
  readonly fields: Readonly<Record<string, string>>;
}

export const EMPTY_RECOVERY_LOG: RecoveryLog = {
  redoFromLsn: null,
  progressLsn: null,
  redoDoneLsn: null,
  lastTransactionAt: null,
  stop: null,
  lastRestored: null,
  damage: null,
  failure: null,
  restoreCommandOutput: null,
};

interface LogMatcher {
  readonly pattern: RegExp;
  /**
   * Extracts recovery state from a matching log message. `group` is the pattern's first capture
   * group.
   */
  readonly read: (group: string, entry: RecoveryLogEntry, log: RecoveryLog) => Partial<RecoveryLog>;
}

/**
 * Matches log messages that indicate corrupt WAL. Zeros after the last record are excluded, because
 * they are the normal end of a partially filled segment.
 */
const DAMAGE =
  /^(incorrect resource manager data checksum|invalid magic number|invalid info bits|invalid resource manager ID|record with (incorrect|invalid)|unexpected pageaddr|out-of-sequence timeline|invalid contrecord|there is no contrecord|WAL file is from different|record length \d+ at|invalid block_id|archive file "[^"]*" has wrong size|invalid record (length|offset) at (?!.*got 0$))/;

const LOG_MATCHERS: readonly LogMatcher[] = [
  { pattern: /^redo starts at (\S+)/, read: (redoFromLsn) => ({ redoFromLsn, damage: null }) },
  { pattern: /current LSN: (\S+)$/, read: (progressLsn) => ({ progressLsn }) },
  { pattern: /^redo done at (\S+)/, read: (redoDoneLsn) => ({ redoDoneLsn }) },
  {
    pattern: /^last completed transaction was at log time (.+)$/,
    read: (time) => ({ lastTransactionAt: postgresTimestampToIso(time) }),
  },
  { pattern: /^(recovery stopping .+)$/, read: (stop) => ({ stop }) },
  {
    pattern: /^restored log file "([^"]+)" from archive$/,
    // Restoring another segment shows that an earlier read error did not end replay, so clear the
    // error. Keep it if redo has already finished, because PostgreSQL then restores the last valid
    // segment again.
    read: (name, _, { redoDoneLsn }) =>
      redoDoneLsn === null && parseWalFileName(name)?.kind === 'segment'
        ? { lastRestored: name, damage: null }
        : {},
  },
  { pattern: DAMAGE, read: (_, { message }) => ({ damage: message }) },
];

/** Updates the recovery state with one log message. */
export function applyRecoveryLogEntry(log: RecoveryLog, entry: RecoveryLogEntry): RecoveryLog {
  const { level, message, fields } = entry;
  if (fields['pid'] === undefined && level === 'LOG') {
    return { ...log, restoreCommandOutput: message };
  }
  // Ignore other backends. A connection rejected during startup is not a server failure.
  if (!['startup', 'postmaster', undefined].includes(fields['backend'])) return log;
  const isFailure = level === 'FATAL' || level === 'PANIC';
  const failure = isFailure ? (log.failure ?? formatEntry(entry)) : log.failure;
  return LOG_MATCHERS.reduce<RecoveryLog>(
    (before, { pattern, read }) => {
      const match = pattern.exec(message);
      return match === null ? before : { ...before, ...read(match[1] ?? '', entry, before) };
    },
    { ...log, failure },
  );
}

/** Converts a PostgreSQL timestamp such as `2026-11-21 17:14:59.1+01` to ISO 8601 in UTC. */
export function postgresTimestampToIso(text: string): string | null {
  const [, date = '', time = '', fraction = '', hours = '+00', minutes = ':00'] =
    /^(\S+) ([\d:]+)(\.\d+)?(?:([+-]\d\d)(:\d\d)?| UTC)$/.exec(text.trim()) ?? [];
  const ms = Date.parse(`${date}T${time}${hours}${minutes}`);
  return Number.isNaN(ms) ? null : new Date(ms).toISOString().replace('.000', fraction);
}

const formatEntry = ({ message, fields }: RecoveryLogEntry): string =>
  fields['detail'] === undefined ? message : `${message} (${fields['detail']})`;
