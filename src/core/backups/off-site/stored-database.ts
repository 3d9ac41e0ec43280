/**
 * Describes the backups and WAL that the off-site store holds for one PostgreSQL system identifier,
 * as input for a restore.
 */
import { advanceLsn } from '../../postgres/lsn';
import { selectBaseBackups } from '../archive/backups';
import { createSegmentInventory, containsSegment } from '../archive/inventory';
import {
  walSubdirectory,
  parseStoredWalFileName,
  type StoredWalFile,
} from '../archive/stored-files';
import {
  parseWalSegmentName,
  parseWalFileName,
  formatWalFileName,
  DEFAULT_WAL_SEGMENT_BYTES,
  segmentStartLsn,
  type WalSegment,
} from '../archive/wal-files';
import { type Backup } from '../../model/types/backup';
import { isBackupId } from '../names';
import { type TimelineHistoryFiles } from '../../postgres/timelines';
import {
  walPositionsFromBackups,
  walPositionFromFile,
  withBackupTimelines,
  type ArchiveWithKnownPositions,
  type KnownWalPosition,
} from '../restore/later-wal';
import { type RemoteFileMap } from './parts';

export interface RemoteDatabaseArchive {
  readonly systemIdentifier: string;
  readonly items: RemoteFileMap;
  /** All backups with a readable `backup.json`, even if their data is incomplete. */
  readonly backups: readonly Backup[];
  readonly histories: TimelineHistoryFiles;
  /**
   * The number of readable bytes in each downloaded open segment, keyed by its name in the store.
   */
  readonly openBytes: ReadonlyMap<string, number>;
  /** The error message for each unreadable file or backup. */
  readonly unreadable: ReadonlyMap<string, string>;
}

export interface RemoteWalFile extends StoredWalFile {
  readonly item: string;
  /** The WAL segment, or null for history files, backup labels and partial segments. */
  readonly segment: WalSegment | null;
}

export function* iterateRemoteWalFiles(
  items: RemoteFileMap,
  isWanted: (wal: RemoteWalFile) => boolean = () => true,
): Generator<RemoteWalFile> {
  for (const item of items.keys()) {
    const name = item.slice(item.lastIndexOf('/') + 1);
    const stored = parseStoredWalFileName(name);
    if (stored === null || item !== `wal/${walSubdirectory(stored.file)}/${name}`) continue;
    const segment = parseWalSegmentName(formatWalFileName(stored.file), DEFAULT_WAL_SEGMENT_BYTES);
    const { file, hash, compression } = stored;
    const wal = { file, hash, compression, item, segment };
    if (isWanted(wal)) yield wal;
  }
}

export function* iterateRemoteOpenSegments(
  items: RemoteFileMap,
): Generator<Pick<RemoteWalFile, 'item' | 'file'> & WalSegment> {
  for (const item of items.keys()) {
    if (!item.startsWith('open/')) continue;
    const name = item.slice('open/'.length);
    const [file, segment] = [
      parseWalFileName(name),
      parseWalSegmentName(name, DEFAULT_WAL_SEGMENT_BYTES),
    ];
    if (file !== null && segment !== null) yield { item, file, ...segment };
  }
}

/**
 * Lists the backup IDs, oldest first. The IDs sort chronologically because they start with a
 * timestamp.
 */
export function listStoredBackupIds(items: RemoteFileMap): readonly string[] {
  const ids = [...items.keys()].flatMap((item) => /^(?:about|backups)\/(.+)/.exec(item)?.[1] ?? []);
  return [...new Set(ids)]
    .filter((id) => isBackupId(id) && !isUnfinishedBackup(items, `backups/${id}`))
    .toSorted();
}

/** The parts of a backup that is still being taken are uploaded before its first part and its metadata. */
function isUnfinishedBackup(items: RemoteFileMap, item: string): boolean {
  if (!item.startsWith('backups/') || items.has(item.replace('backups/', 'about/'))) return false;
  const upload = items.get(item);
  return (
    upload?.completeUpload === null && [...upload.runs.values()].every((parts) => !parts.has(0))
  );
}

export const isRemoteFileAvailable = (
  { items, unreadable }: RemoteDatabaseArchive,
  item: string,
): boolean => items.get(item)?.completeUpload != null && !unreadable.has(item);

export const listAvailableBackups = (
  database: RemoteDatabaseArchive,
): ArchiveWithKnownPositions['backups'] =>
  selectBaseBackups(
    database.backups
      .filter(({ id }) => isRemoteFileAvailable(database, `backups/${id}`))
      .map((backup) => ({ ...backup, verification: null })),
  );

export function toRestorableArchive(database: RemoteDatabaseArchive): ArchiveWithKnownPositions {
  const { items, openBytes, unreadable } = database;
  const segmentBytes = DEFAULT_WAL_SEGMENT_BYTES;
  const segments: WalSegment[] = [];
  const evidence: KnownWalPosition[] = [];
  const others: Pick<RemoteWalFile, 'file' | 'segment'>[] = [];
  for (const { item, file, segment } of iterateRemoteWalFiles(items)) {
    const error = unreadable.get(item);
    if (error !== undefined) evidence.push(walPositionFromFile(file, error, segmentBytes));
    else if (segment !== null && isRemoteFileAvailable(database, item)) segments.push(segment);
    else others.push({ file, segment });
  }
  // Interrupted uploads of consecutive segments are normal after a disaster. They do not block the
  // restore, provided that all earlier WAL is present.
  const interrupted = createSegmentInventory(others.flatMap(({ segment }) => segment ?? []));
  for (const { file, segment } of others) {
    if (
      segment !== null &&
      containsSegment(interrupted, { ...segment, number: segment.number - 1 })
    ) {
      continue;
    }
    evidence.push(walPositionFromFile(file, `the store lists ${formatWalFileName(file)}`, 0));
  }
  const partialSegmentEnds = [...iterateRemoteOpenSegments(items)].flatMap(
    ({ item, file, timeline, number }) => {
      const [bytes = 0, error] = [openBytes.get(item), unreadable.get(item)];
      const writtenBytes = error === undefined ? bytes : bytes + 1;
      evidence.push(walPositionFromFile(file, error ?? `the store lists ${item}`, writtenBytes));
      if (bytes === 0) return [];
      segments.push({ timeline, number });
      return { timeline, lsn: advanceLsn(segmentStartLsn(number, segmentBytes), bytes) };
    },
  );
  const backups = listAvailableBackups(database);
  return {
    segmentBytes,
    inventory: createSegmentInventory(segments),
    partialSegmentEnds,
    backups,
    histories: withBackupTimelines(database.histories, backups),
    evidence: [...evidence, ...walPositionsFromBackups(database.backups)],
  };
}

export interface SkippedRemoteFile {
  readonly item: string;
  readonly problem: string;
}

/**
 * Lists the files and backups that a restore skips because they are unreadable or only partially
 * uploaded.
 */
export function listSkippedRemoteFiles({
  items,
  unreadable,
}: RemoteDatabaseArchive): readonly SkippedRemoteFile[] {
  const problems = new Map(unreadable);
  for (const [item, { completeUpload }] of items) {
    if (completeUpload !== null || item.startsWith('open/') || problems.has(item)) continue;
    if (!isUnfinishedBackup(items, item)) problems.set(item, `${item} is incomplete`);
  }
  return [...problems]
    .map(([item, problem]) => ({ item, problem }))
    .toSorted((a, b) => (a.item < b.item ? -1 : 1));
}
