/** Handles an in-place restore of a primary that has lost the end of its `pg_wal`. */
import { join } from 'node:path';
import { pathExists } from '../../adapters/files/missing';
import { type WalEndPosition } from '../../core/archive/archive-lag';
import { newestTimelineHistory } from '../../core/replication/timelines';
import { RESTORE_FILE_NAMES } from '../../core/restore/in-place';
import { listTimelineWal } from '../../core/restore/replay-range';
import { type Archive } from '../archive/archive';
import { reachesPosition } from '../archive/remaining-wal';

/**
 * Returns the end of the archive if the original data directory, which must be stopped, does not reach
 * it. Later commits may then exist elsewhere, or be lost.
 */
export async function findUnconfirmedEnd(
  volume: string,
  archive: Pick<Archive, 'contents' | 'database'>,
): Promise<WalEndPosition | null> {
  const contents = await archive.contents();
  if (contents === null || archive.database === null) return null;
  const { timeline, endLsn: lsn } = listTimelineWal(
    newestTimelineHistory(contents.histories),
    contents,
  );
  const { before, data } = RESTORE_FILE_NAMES;
  const original = (await pathExists(join(volume, before))) ? before : data;
  const end = { timeline, lsn };
  return (await reachesPosition(join(volume, original, 'pg_wal'), end, archive.database))
    ? null
    : end;
}

export const LOST_TAIL_CAVEAT =
  "the primary's pg_wal does not show where the WAL ended, so any commits that had not been archived are missing";
