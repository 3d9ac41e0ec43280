/** Naming of the files (items) in an off-site store. See parts.ts for the layout. */
import {
  walSubdirectory,
  parseStoredWalFileName,
  formatStoredWalFileName,
  type StoredWalFile,
} from '../archive/stored-files';
import { SYSTEM_CHANGES_DIRECTORY } from '../earlier-systems/history';

export const WAL_PREFIX = 'wal/';
export const OPEN_SEGMENT_PREFIX = 'open/';
export const BACKUPS_PREFIX = 'backups/';
export const BACKUP_METADATA_PREFIX = 'about/';
export const OWNER_MARKER_PREFIX = 'owner/';
export const REPLACEMENT_MARKER_PREFIX = 'replaced/';
/** Followed by the ID of a backup whose later WAL has expired, so that the gap is not taken for a loss. */
export const WITHOUT_WAL_MARKER_PREFIX = 'without-wal/';
export const SYSTEM_CHANGE_PREFIX = `${SYSTEM_CHANGES_DIRECTORY}/`;

/**
 * Whether the name refers to a marker object. A marker's name holds all of its information, so it
 * needs no decryption key and cannot be damaged.
 */
export const isMarkerObject = (item: string): boolean =>
  item.startsWith(OWNER_MARKER_PREFIX) ||
  item.startsWith(REPLACEMENT_MARKER_PREFIX) ||
  item.startsWith(WITHOUT_WAL_MARKER_PREFIX) ||
  item.startsWith(SYSTEM_CHANGE_PREFIX);

export const formatRemoteWalName = (stored: StoredWalFile): string =>
  `${WAL_PREFIX}${walSubdirectory(stored.file)}/${formatStoredWalFileName(stored)}`;

export const parseRemoteWalName = (item: string): StoredWalFile | null =>
  item.startsWith(WAL_PREFIX)
    ? parseStoredWalFileName(item.slice(item.lastIndexOf('/') + 1))
    : null;

/**
 * Returns an item's index key: the PostgreSQL file name (without hash or compression suffix) for
 * WAL, and the item name for anything else.
 */
export const getRemoteFileIndexKey = (item: string): string =>
  item.startsWith(WAL_PREFIX) ? item.slice(item.lastIndexOf('/') + 1, item.lastIndexOf('-')) : item;
