/** Makes a promotion skip the timeline IDs that other servers may have used. */
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound, pathExists } from '../../adapters/files/missing';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { parseWalFileName } from '../../core/backups/archive/wal-files';
import { RESERVED_HISTORY } from '../../core/postgres/reserved-timeline';
import {
  isInTimelineHistory,
  parseTimelineHistory,
  timelineHistoryFileName,
} from '../../core/postgres/timelines';
import { type WalPosition } from '../../core/postgres/replication-types';

/** PostgreSQL prefers an archived history file to these placeholders. */
export async function reserveTimelines(
  dataDirectory: string,
  current: number,
  reserved: number,
): Promise<void> {
  for (let timeline = current + 1; timeline <= reserved; timeline += 1) {
    const path = join(dataDirectory, 'pg_wal', timelineHistoryFileName(timeline));
    if (!(await pathExists(path))) await writeFileDurably(path, RESERVED_HISTORY);
  }
}

/** A standby cannot start if its highest timeline is a placeholder, which an interrupted promotion leaves. */
export async function removeUnusedReservations(dataDirectory: string): Promise<void> {
  const directory = join(dataDirectory, 'pg_wal');
  const names = await readdir(directory).catch(fallbackIfNotFound([]));
  for (const name of names
    .filter((each) => parseWalFileName(each)?.kind === 'history')
    .toSorted()
    .toReversed()) {
    if ((await readFile(join(directory, name), 'utf8')) !== RESERVED_HISTORY) return;
    await rm(join(directory, name));
  }
}

/**
 * PostgreSQL follows the newest history file in `pg_wal`, and cannot start if it has passed that timeline's
 * fork. A server that is about to be promoted therefore drops such files. It does so only for reserved
 * timelines, because the promotion must still skip their IDs.
 */
export async function removeMissedTimelines(
  dataDirectory: string,
  position: WalPosition,
  reserved: number,
): Promise<void> {
  for (let timeline = reserved; timeline > position.timeline; timeline -= 1) {
    const path = join(dataDirectory, 'pg_wal', timelineHistoryFileName(timeline));
    const history = parseTimelineHistory((await readTextFileIfExists(path)) ?? '');
    if (isInTimelineHistory(position, { timeline, history })) return;
    await rm(path, { force: true });
  }
}
