/** Decides what a server copies from a peer's archive of a retired system. */
import { parseStoredWalFileName } from '../archive/stored-files';
import { formatWalFileName } from '../archive/wal-files';
import { type BackupSummary, type CataloguedBackup } from '../../model/types/backup';
import { freeSpaceThresholds } from '../../model/disk-space';
import { RESERVED_HISTORY_HASH } from '../../postgres/reserved-timeline';

export interface EarlierArchiveContents {
  readonly backups: readonly string[];
  /** The modification time of each folder that holds WAL, or evidence of it. */
  readonly folders: Readonly<Record<string, number>>;
}

export interface EarlierArchiveFile {
  readonly name: string;
  readonly bytes: number;
  /** A restore uses this time to tell how far the WAL reaches. */
  readonly mtimeMs: number;
}

export const isCopiedFolder = (path: string): boolean =>
  /^(wal\/(histories|[0-9A-F]{16})|open|corrupt|invalid|upgrades)$/.test(path);

export const isCopiedFileName = (name: string): boolean =>
  /^[0-9A-F][\w.-]*$/.test(name) && !name.endsWith('.new');

/** Servers can store the same WAL file under different names. A placeholder is a file of its own. */
function identify(name: string): string {
  const stored = parseStoredWalFileName(name);
  if (stored === null) return name;
  return `${formatWalFileName(stored.file)} ${stored.hash === RESERVED_HISTORY_HASH}`;
}

/** Only the copy of an open segment is ever replaced, and only by a longer one. */
export function selectMissingFiles(
  folder: string,
  offered: readonly EarlierArchiveFile[],
  own: readonly EarlierArchiveFile[],
): readonly EarlierArchiveFile[] {
  const sizes = new Map(own.map(({ name, bytes }) => [identify(name), bytes]));
  return offered.filter(({ name, bytes }) => {
    const size = sizes.get(identify(name));
    return isCopiedFileName(name) && (size === undefined || (folder === 'open' && size < bytes));
  });
}

/** The space to leave for the current system's WAL, its next backup, and its backups on peers. */
export function computeCopyReserveBytes(
  volumeBytes: number,
  own: readonly BackupSummary[],
  offered: readonly BackupSummary[],
): number {
  const ids = new Set(own.map(({ id }) => id));
  const awaited = offered.reduce((sum, { id, bytes }) => sum + (ids.has(id) ? 0 : bytes), 0);
  const largest = Math.max(0, ...[...own, ...offered].map(({ bytes }) => bytes));
  return freeSpaceThresholds(volumeBytes).tight + largest + awaited;
}

/** Returns the IDs of the backups whose whole chain is intact. */
export function selectOfferedBackups(backups: readonly CataloguedBackup[]): readonly string[] {
  const intact = backups.filter(
    ({ verification, isUnverified }) => verification?.problem == null && isUnverified !== true,
  );
  const listDescendants = (ancestor: string | null): readonly string[] =>
    intact
      .filter(({ parent }) => parent === ancestor)
      .flatMap(({ id }) => [id].concat(listDescendants(id)));
  return listDescendants(null);
}
