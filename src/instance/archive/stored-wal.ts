/** Lists and reads the WAL of an archive for a restore, including the copies of open segments. */
import { readFile, readdir, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { withOpenSegments } from '../../core/backups/archive/backups';
import {
  mergeSegmentInventories,
  subtractSegmentInventory,
} from '../../core/backups/archive/inventory';
import { parseStoredWalFileName } from '../../core/backups/archive/stored-files';
import { type SegmentInventory } from '../../core/model/types/archive';
import {
  type WalFile,
  formatWalFileName,
  parseWalSegmentName,
  segmentStartLsn,
} from '../../core/backups/archive/wal-files';
import { advanceLsn } from '../../core/postgres/lsn';
import { type WalPosition } from '../../core/postgres/replication-types';
import {
  type ArchiveWithKnownPositions,
  walPositionFromFile,
} from '../../core/backups/restore/later-wal';
import { walPositionsFromLostSegments } from '../../core/backups/restore/lost-wal';
import { type ArchiveStore } from './archive-store';
import { listPartialSegments } from './open-segment';
import { openCopyPath } from './salvage';

/** `elsewhere` lists the segments that other servers can supply. */
export async function describeStoredWal(
  store: ArchiveStore,
  segmentBytes: number,
  elsewhere: SegmentInventory = [],
): Promise<Omit<ArchiveWithKnownPositions, 'backups' | 'histories'>> {
  // The copies are listed first, because each is deleted after its complete segment has arrived.
  const ends = await listOpenSegmentEnds(store, segmentBytes);
  const complete = mergeSegmentInventories(store.inventory, elsewhere);
  const corrupt = await readdir(join(store.directory, 'corrupt')).catch(fallbackIfNotFound([]));
  const others = [
    ...store.otherFiles,
    ...corrupt.flatMap((name) => parseStoredWalFileName(name) ?? []),
  ];
  return {
    ...withOpenSegments({ segmentBytes, inventory: complete }, ends),
    evidence: [
      ...walPositionsFromLostSegments(
        subtractSegmentInventory(store.losses.segments(), complete),
        segmentBytes,
      ),
      ...others
        .filter(({ file }) => file.kind !== 'segment')
        .map(({ file }) =>
          walPositionFromFile(file, `the archive contains ${formatWalFileName(file)}`, 0),
        ),
    ],
  };
}

export const listOpenSegmentEnds = async (
  store: Pick<ArchiveStore, 'directory' | 'has'>,
  segmentBytes: number,
): Promise<readonly WalPosition[]> =>
  (await listPartialSegments(store)).flatMap(({ file, bytes }) => {
    const segment = parseWalSegmentName(file.segment, segmentBytes);
    if (segment === null) return [];
    const lsn = advanceLsn(segmentStartLsn(segment.number, segmentBytes), bytes);
    return { timeline: file.timeline, lsn };
  });

/** Extracts a file, or else pads its open copy to a whole segment. Returns false if there is neither. */
export async function readStoredWal(
  store: ArchiveStore,
  file: WalFile,
  path: string,
  segmentBytes: number,
): Promise<boolean> {
  if (await store.get(file, path)) return true;
  const copy = await readOpenCopy(store, file);
  // The segment may have been completed meanwhile.
  if (copy.length === 0) return store.has(file) && (await store.get(file, path));
  await writeFile(path, copy, { mode: 0o600 });
  await truncate(path, segmentBytes);
  return true;
}

/** The result is empty if there is no copy. */
export const readOpenCopy = async ({ directory }: ArchiveStore, file: WalFile): Promise<Buffer> =>
  await readFile(openCopyPath(directory, file)).catch(fallbackIfNotFound(Buffer.alloc(0)));
