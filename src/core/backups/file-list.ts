/**
 * A backup's `files.json` lists every file with its size and checksum. Copies are verified against
 * this list because the source files may have been corrupted since they were written.
 */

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

export const totalFileBytes = (files: readonly BackupFileEntry[]): number =>
  files.reduce((sum, { bytes }) => sum + bytes, 0);
