/** Parses and renders `files.json` in slices, so that a long list cannot delay lease renewals. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type BackupFileEntry, type BackupFileList } from '../../core/backups/file-list';
import { unsupportedFormatReason, withFormatVersion } from './format-version';
import { parseDocument, type Unchecked } from './file';
import { isSafeRelativePath } from '../../core/backups/names';

const SLICE_LENGTH = 256 * 1024;
/**
 * The text that separates two entries. It cannot occur inside a JSON string, because its quotes
 * would be escaped there.
 */
const BOUNDARY = ',{"path":';

const FILES_PER_SLICE = 2000;
const SHA256 = /^[0-9a-f]{64}$/;

/** Yields the text of `files.json`, which is a single line. */
export function* renderFileList({ directories, files }: BackupFileList): Generator<string> {
  // The empty list is the last field, so this leaves it open.
  yield JSON.stringify(withFormatVersion({ directories, files: [] })).slice(0, -']}'.length);
  for (let at = 0; at < files.length; at += FILES_PER_SLICE) {
    yield `${at === 0 ? '' : ','}${JSON.stringify(files.slice(at, at + FILES_PER_SLICE)).slice(1, -1)}`;
  }
  yield ']}\n';
}

/** Parses a backup's file list. Returns an error message if the list is invalid. */
export async function parseFileList(text: string): Promise<BackupFileList | string> {
  const first = text.indexOf(BOUNDARY);
  const last = text.lastIndexOf(BOUNDARY);
  if (last - first <= SLICE_LENGTH) return parseBackupFileList(text);
  // Validate the overall structure by parsing the document with only its first and last entries.
  const outline = parseBackupFileList(text.slice(0, first) + text.slice(last));
  if (typeof outline === 'string') return outline;
  const files: BackupFileEntry[] = outline.files.slice(0, 1);
  for (let start = first; start < last;) {
    await nextTurn();
    const end = text.indexOf(BOUNDARY, Math.min(start + SLICE_LENGTH, last));
    const slice = parseBackupFileList(`{"directories":[],"files":[${text.slice(start + 1, end)}]}`);
    if (typeof slice === 'string') return slice;
    for (const file of slice.files) files.push(file);
    start = end;
  }
  return { directories: outline.directories, files: files.concat(outline.files.slice(1)) };
}

/**
 * Validates a list read from disk or received from a peer. Returns the list, or an error message.
 */
export function validateBackupFileList(value: unknown): BackupFileList | string {
  const because = unsupportedFormatReason(value);
  if (because !== null) return because;
  const { directories, files } = (value ?? {}) as Unchecked<BackupFileList>;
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
function parseBackupFileList(text: string): BackupFileList | string {
  const value = parseDocument<BackupFileList>(text);
  return typeof value === 'string' ? value : validateBackupFileList(value);
}

function isListedFile(value: unknown): value is BackupFileEntry {
  const { path, bytes, sha256 } = (value ?? {}) as Unchecked<BackupFileEntry>;
  if (typeof path !== 'string' || typeof sha256 !== 'string') return false;
  return Number.isSafeInteger(bytes) && Number(bytes) >= 0 && SHA256.test(sha256);
}
