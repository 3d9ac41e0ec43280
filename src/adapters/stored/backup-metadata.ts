/**
 * Parses and validates `backup.json`, `verified.json` and `damaged.json`, which may have been corrupted
 * or edited.
 */
import { isLsn } from '../../core/postgres/lsn';
import {
  type Backup,
  type BackupVerification,
  type BackupWalRange,
  type OmittedUnloggedRelations,
} from '../../core/model/types/backup';
import { formatDocument, parseDocument, storedFile, type Unchecked } from './file';

export const BACKUP_METADATA_FILE = 'backup.json';

const VERIFICATION = { decode: parseBackupVerification, encode: formatDocument };

/** Reading these files also returns null if they are invalid. */
export const BACKUP_VERIFICATION = storedFile('verified.json', VERIFICATION);
export const BACKUP_DAMAGE = storedFile('damaged.json', VERIFICATION);

type Check = (value: unknown) => boolean;

const isText: Check = (value) => typeof value === 'string' && value !== '';
const isTextOrNull: Check = (value) => value === null || isText(value);
const isCount: Check = (value) => Number.isSafeInteger(value) && Number(value) >= 0;
const isTimestamp: Check = (value) => typeof value === 'string' && !Number.isNaN(Date.parse(value));
const oneOf =
  (...allowed: readonly string[]): Check =>
  (value) =>
    allowed.includes(value as string);

const CHECKS: Readonly<Record<keyof Backup, Check>> = {
  id: isText,
  method: oneOf('base', 'dump', 'snapshot'),
  parent: isTextOrNull,
  format: oneOf('plain', 'tar'),
  compression: oneOf('zstd', 'lz4', 'gzip', 'none'),
  cluster: isText,
  server: isText,
  systemIdentifier: isText,
  postgresVersion: isText,
  primaryVersion: (value) => value === undefined || isText(value),
  wal: (value) => value === null || isWal(value),
  startedAt: isTimestamp,
  stoppedAt: isTimestamp,
  bytes: isCount,
  unpackedBytes: (value) => value === undefined || isCount(value),
  because: (value) => typeof value === 'string',
  spec: () => true,
  omittedUnlogged: (value) =>
    value === undefined || (Array.isArray(value) && value.every(isOmission)),
};

/** Parses `backup.json`. Returns the backup metadata, or an error message if it is invalid. */
export function parseBackupMetadata(text: string): Backup | string {
  const value = parseDocument<Backup>(text);
  if (typeof value === 'string') return value;
  const fields = Object.keys(CHECKS) as (keyof Backup)[];
  const invalidFields = fields.filter((field) => !CHECKS[field](value[field]));
  return invalidFields.length > 0
    ? `missing or invalid fields: ${invalidFields.join(', ')}`
    : (value as Backup);
}

/** Like `parseBackupMetadata`, but also checks that the file describes the expected backup. */
export function parseExpectedBackup(
  text: string,
  { id, systemIdentifier }: Pick<Backup, 'id' | 'systemIdentifier'>,
): Backup | string {
  const backup = parseBackupMetadata(text);
  if (typeof backup === 'string') return `${BACKUP_METADATA_FILE}: ${backup}`;
  if (backup.id !== id) {
    return `${BACKUP_METADATA_FILE} describes a different backup (${backup.id})`;
  }
  return backup.systemIdentifier === systemIdentifier
    ? backup
    : `the backup belongs to a different database system (system identifier ${backup.systemIdentifier})`;
}

/**
 * Parses `verified.json`. Returns null if it is invalid, so that the backup is treated as
 * unverified.
 */
export function parseBackupVerification(text: string): BackupVerification | null {
  const value = parseDocument<BackupVerification>(text);
  const isValid = typeof value !== 'string' && isTimestamp(value.at) && isTextOrNull(value.problem);
  return isValid ? (value as BackupVerification) : null;
}

function isWal(value: unknown): boolean {
  const { timeline, startLsn, stopLsn } = (value ?? {}) as Unchecked<BackupWalRange>;
  return (
    isCount(timeline) && [startLsn, stopLsn].every((lsn) => typeof lsn === 'string' && isLsn(lsn))
  );
}

function isOmission(value: unknown): boolean {
  const { database, count, names } = (value ?? {}) as Unchecked<OmittedUnloggedRelations>;
  return isText(database) && isCount(count) && Array.isArray(names) && names.every(isText);
}
