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

/**
 * Marker objects carry all their information in their names, so they need no decryption key and
 * cannot be damaged.
 */
export const isMarker = (item: string): boolean =>
  item.startsWith(OWNER) || item.startsWith(REPLACED);

export const walItem = (stored: StoredFile): string =>
  `${WAL}${folderOf(stored.file)}/${renderStoredFile(stored)}`;

export const storedFileOf = (item: string): StoredFile | null =>
  item.startsWith(WAL) ? parseStoredFile(item.slice(item.lastIndexOf('/') + 1)) : null;

/**
 * Returns an item's index key: the PostgreSQL file name (without hash or compression suffix) for
 * WAL, and the item name for anything else.
 */
export const entryOf = (item: string): string =>
  item.startsWith(WAL) ? item.slice(item.lastIndexOf('/') + 1, item.lastIndexOf('-')) : item;
