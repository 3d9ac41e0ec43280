/** Names of the items in an off-site location. See parts.ts for the layout. */
import {
  folderOf,
  parseStoredFile,
  renderStoredFile,
  type StoredFile,
} from '../archive/stored-files';

export const WAL = 'wal/';
export const OPEN = 'open/';
export const BACKUPS = 'backups/';
export const ABOUT = 'about/';
export const OWNER = 'owner/';
export const REPLACED = 'replaced/';

/** Only the name of a marker matters, so it needs no key and cannot be damaged. */
export const isMarker = (item: string): boolean =>
  item.startsWith(OWNER) || item.startsWith(REPLACED);

export const walItem = (stored: StoredFile): string =>
  `${WAL}${folderOf(stored.file)}/${renderStoredFile(stored)}`;

export const storedFileOf = (item: string): StoredFile | null =>
  item.startsWith(WAL) ? parseStoredFile(item.slice(item.lastIndexOf('/') + 1)) : null;

/** PostgreSQL's file name for a WAL item, whatever its hash and compression; otherwise the item. */
export const entryOf = (item: string): string =>
  item.startsWith(WAL) ? item.slice(item.lastIndexOf('/') + 1, item.lastIndexOf('-')) : item;
