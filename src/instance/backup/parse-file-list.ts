/** Parses `files.json` in slices, so that a long list cannot delay heartbeats and lease renewals. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { readStoredList, type ListedFile, type StoredList } from '../../core/backup/stored-list';

const SLICE_LENGTH = 256 * 1024;
/** Separates two entries. It cannot occur inside a JSON string, where quotes are escaped. */
const BOUNDARY = ',{"path":';

/** Returns the list, or the reason why it is invalid. */
export async function parseFileList(text: string): Promise<StoredList | string> {
  const first = text.indexOf(BOUNDARY);
  const last = text.lastIndexOf(BOUNDARY);
  if (last - first <= SLICE_LENGTH) return readStoredList(text);
  // The document with only its first and last entries.
  const outline = readStoredList(text.slice(0, first) + text.slice(last));
  if (typeof outline === 'string') return outline;
  const files: ListedFile[] = outline.files.slice(0, 1);
  for (let start = first; start < last;) {
    await nextTurn();
    const end = text.indexOf(BOUNDARY, Math.min(start + SLICE_LENGTH, last));
    const slice = readStoredList(`{"directories":[],"files":[${text.slice(start + 1, end)}]}`);
    if (typeof slice === 'string') return slice;
    for (const file of slice.files) files.push(file);
    start = end;
  }
  return { directories: outline.directories, files: files.concat(outline.files.slice(1)) };
}
