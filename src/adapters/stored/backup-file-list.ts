/** Parses and renders `files.json` in slices, so that a long list cannot delay lease renewals. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  parseBackupFileList,
  type BackupFileEntry,
  type BackupFileList,
} from '../../core/backups/file-list';
import { withFormatVersion } from './format-version';

const SLICE_LENGTH = 256 * 1024;
/**
 * The text that separates two entries. It cannot occur inside a JSON string, because its quotes
 * would be escaped there.
 */
const BOUNDARY = ',{"path":';

const FILES_PER_SLICE = 2000;

/** Yields the text of `files.json`, which is a single line. */
export function* renderFileList({ directories, files }: BackupFileList): Generator<string> {
  const [head, tail] = JSON.stringify(withFormatVersion({ directories, files: [] })).split(
    '"files":[]',
  );
  yield `${head ?? ''}"files":[`;
  for (let at = 0; at < files.length; at += FILES_PER_SLICE) {
    yield `${at === 0 ? '' : ','}${JSON.stringify(files.slice(at, at + FILES_PER_SLICE)).slice(1, -1)}`;
  }
  yield `]${tail ?? ''}\n`;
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
