/**
 * Describes the backups and WAL that the off-site store holds for one database, as input for a
 * restore.
 */
import { selectBaseBackups } from '../archive/backups';
import { buildInventory } from '../archive/inventory';
import { walSubdirectory, parseStoredFile, type StoredFile } from '../archive/stored-files';
import {
  parseSegment,
  parseWalFile,
  renderWalFile,
  SEGMENT_BYTES_DEFAULT,
  segmentStart,
  type Segment,
} from '../archive/wal-files';
import { type Backup } from '../backup/backup';
import { isBackupId } from '../backup/names';
import { type TimelineHistories } from '../replication/timelines';
import {
  advanceLsn,
  walEvidenceFromBackups,
  walEvidenceFromFile,
  withBackupTimelines,
  type ArchiveWithWalEvidence,
  type WalEvidence,
} from '../restore/later-wal';
import { type StoredItems } from './parts';

export interface StoredDatabase {
  readonly systemIdentifier: string;
  readonly items: StoredItems;
  /** All backups with a readable `backup.json`, even if their data is incomplete. */
  readonly backups: readonly Backup[];
  readonly histories: TimelineHistories;
  /** The number of readable bytes in each downloaded open segment, keyed by item name. */
  readonly openBytes: ReadonlyMap<string, number>;
  /** The error for each item that was found to be unreadable. */
  readonly unreadable: ReadonlyMap<string, string>;
}

export interface WalItem extends StoredFile {
  readonly item: string;
  /** Null for history files, backup labels and partial segments. */
  readonly segment: Segment | null;
}

export function* walItems(
  items: StoredItems,
  isWanted: (wal: WalItem) => boolean = () => true,
): Generator<WalItem> {
  for (const item of items.keys()) {
    const name = item.slice(item.lastIndexOf('/') + 1);
    const stored = parseStoredFile(name);
    if (stored === null || item !== `wal/${walSubdirectory(stored.file)}/${name}`) continue;
    const segment = parseSegment(renderWalFile(stored.file), SEGMENT_BYTES_DEFAULT);
    const { file, hash, compression } = stored;
    const wal = { file, hash, compression, item, segment };
    if (isWanted(wal)) yield wal;
  }
}

export function* openSegmentItems(
  items: StoredItems,
): Generator<Pick<WalItem, 'item' | 'file'> & Segment> {
  for (const item of items.keys()) {
    if (!item.startsWith('open/')) continue;
    const name = item.slice('open/'.length);
    const [file, segment] = [parseWalFile(name), parseSegment(name, SEGMENT_BYTES_DEFAULT)];
    if (file !== null && segment !== null) yield { item, file, ...segment };
  }
}

/**
 * Lists the backup IDs, oldest first. The IDs sort chronologically because they start with a
 * timestamp.
 */
export function backupIds(items: StoredItems): readonly string[] {
  const ids = [...items.keys()].flatMap((item) => /^(?:about|backups)\/(.+)/.exec(item)?.[1] ?? []);
  return [...new Set(ids)].filter(isBackupId).toSorted();
}

export const isItemAvailable = ({ items, unreadable }: StoredDatabase, item: string): boolean =>
  items.get(item)?.whole != null && !unreadable.has(item);

export const availableBackups = (database: StoredDatabase): ArchiveWithWalEvidence['backups'] =>
  selectBaseBackups(
    database.backups
      .filter(({ id }) => isItemAvailable(database, `backups/${id}`))
      .map((backup) => ({ ...backup, verification: null })),
  );

export function toRestorableArchive(database: StoredDatabase): ArchiveWithWalEvidence {
  const { items, openBytes, unreadable } = database;
  const segmentBytes = SEGMENT_BYTES_DEFAULT;
  const segments: Segment[] = [];
  const evidence: WalEvidence[] = [];
  for (const { item, file, segment } of walItems(items)) {
    const error = unreadable.get(item);
    if (error !== undefined) evidence.push(walEvidenceFromFile(file, error, segmentBytes));
    else if (segment !== null && isItemAvailable(database, item)) segments.push(segment);
    // An interrupted upload is normal after a disaster. It does not block the restore, provided
    // that all earlier WAL is present.
    else evidence.push(walEvidenceFromFile(file, `the store lists ${renderWalFile(file)}`, 0));
  }
  const begun = [...openSegmentItems(items)].flatMap(({ item, file, timeline, number }) => {
    const [bytes = 0, error] = [openBytes.get(item), unreadable.get(item)];
    const writtenBytes = error === undefined ? bytes : bytes + 1;
    evidence.push(walEvidenceFromFile(file, error ?? `the store lists ${item}`, writtenBytes));
    if (bytes === 0) return [];
    segments.push({ timeline, number });
    return { timeline, lsn: advanceLsn(segmentStart(number, segmentBytes), bytes) };
  });
  const backups = availableBackups(database);
  return {
    segmentBytes,
    inventory: buildInventory(segments),
    begun,
    backups,
    histories: withBackupTimelines(database.histories, backups),
    milestones: [],
    evidence: [...evidence, ...walEvidenceFromBackups(database.backups)],
  };
}

export interface SkippedItem {
  readonly item: string;
  readonly problem: string;
}

/** Lists the items that a restore skips because they are unreadable or only partially uploaded. */
export function skippedItems({ items, unreadable }: StoredDatabase): readonly SkippedItem[] {
  const problems = new Map(unreadable);
  for (const [item, { whole }] of items) {
    if (whole !== null || item.startsWith('open/') || problems.has(item)) continue;
    problems.set(item, `${item} is incomplete`);
  }
  return [...problems]
    .map(([item, problem]) => ({ item, problem }))
    .toSorted((a, b) => (a.item < b.item ? -1 : 1));
}
