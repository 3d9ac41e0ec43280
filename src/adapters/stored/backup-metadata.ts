/**
 * Parses and validates `backup.json` and `verified.json`, which may have been corrupted or edited.
 */
import { unsupportedFormatReason, stripFormatVersion } from './format-version';
import { isLsn } from '../../core/postgres/lsn';
import {
  type Backup,
  type BackupVerification,
  type BackupWalRange,
  type OmittedUnloggedRelations,
} from '../../core/model/types/backup';

type Check = (value: unknown) => boolean;
type Raw<T> = Readonly<Partial<Record<keyof T, unknown>>>;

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
  const value = parseObject<Backup>(text);
  if (value === null) return 'invalid JSON';
  const because = unsupportedFormatReason(value);
  if (because !== null) return because;
  const fields = Object.keys(CHECKS) as (keyof Backup)[];
  const invalidFields = fields.filter((field) => !CHECKS[field](value[field]));
  return invalidFields.length > 0
    ? `missing or invalid fields: ${invalidFields.join(', ')}`
    : stripFormatVersion(value as unknown as Backup, '');
}

/**
 * Parses `verified.json`. Returns null if it is invalid, so that the backup is treated as
 * unverified.
 */
export function parseBackupVerification(text: string): BackupVerification | null {
  const value = parseObject<BackupVerification>(text);
  if (value === null || unsupportedFormatReason(value) !== null) return null;
  if (!isTimestamp(value.at) || !isTextOrNull(value.problem)) return null;
  return stripFormatVersion(value as unknown as BackupVerification, '');
}

function isWal(value: unknown): boolean {
  const { timeline, startLsn, stopLsn } = (value ?? {}) as Raw<BackupWalRange>;
  return (
    isCount(timeline) && [startLsn, stopLsn].every((lsn) => typeof lsn === 'string' && isLsn(lsn))
  );
}

function isOmission(value: unknown): boolean {
  const { database, count, names } = (value ?? {}) as Raw<OmittedUnloggedRelations>;
  return isText(database) && isCount(count) && Array.isArray(names) && names.every(isText);
}

function parseObject<T>(text: string): Raw<T> | null {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null ? (value as Raw<T>) : null;
  } catch {
    return null;
  }
}
