/**
 * A backup's `files.json` lists every file with its size and checksum. Copies are verified against
 * this list because the source files may have been corrupted since they were written.
 */
import { unsupportedFormatReason } from '../../adapters/stored/format-version';
import { isSafeRelativePath } from './names';

export interface BackupFileEntry {
  /** The file's path, relative to the backup directory. */
  readonly path: string;
  readonly bytes: number;
  /** The hex-encoded SHA-256 checksum of the file. */
  readonly sha256: string;
}

export interface BackupFileList {
  /**
   * Directories are listed explicitly, so that copies include the empty directories that PostgreSQL
   * requires.
   */
  readonly directories: readonly string[];
  readonly files: readonly BackupFileEntry[];
}

/** Selects the files to list. `metadata` covers only `backup.json` and `files.json`. */
export type FileListScope = 'all' | 'metadata';

const SHA256 = /^[0-9a-f]{64}$/;

/**
 * Validates a list read from disk or received from a peer. Returns the list, or an error message.
 */
export function validateBackupFileList(value: unknown): BackupFileList | string {
  const because = unsupportedFormatReason(value);
  if (because !== null) return because;
  const { directories, files } = (value ?? {}) as Partial<Record<keyof BackupFileList, unknown>>;
  if (!Array.isArray(directories) || !Array.isArray(files)) {
    return 'the "directories" or "files" array is missing';
  }
  if (!files.every(isListedFile)) {
    return 'a file entry lacks a valid path, size or SHA-256 checksum';
  }
  const unsafePath = [
    ...files.map(({ path }) => path),
    ...(directories as readonly unknown[]),
  ].find((path) => typeof path !== 'string' || !isSafeRelativePath(path));
  if (unsafePath !== undefined) {
    return `path ${JSON.stringify(unsafePath)} is outside the backup directory`;
  }
  return { directories: directories as readonly string[], files };
}

/** Like `validateBackupFileList`, but takes the text of `files.json`. */
export function parseBackupFileList(text: string): BackupFileList | string {
  try {
    return validateBackupFileList(JSON.parse(text));
  } catch {
    return 'invalid JSON';
  }
}

export const totalFileBytes = (files: readonly BackupFileEntry[]): number =>
  files.reduce((sum, { bytes }) => sum + bytes, 0);

function isListedFile(value: unknown): value is BackupFileEntry {
  const { path, bytes, sha256 } = (value ?? {}) as Partial<Record<keyof BackupFileEntry, unknown>>;
  if (typeof path !== 'string' || typeof sha256 !== 'string') return false;
  return Number.isSafeInteger(bytes) && Number(bytes) >= 0 && SHA256.test(sha256);
}
