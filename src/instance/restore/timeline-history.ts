/**
 * Corrects the history file of a restored data directory. If recovery stops before its target
 * timeline begins, PostgreSQL still lists that timeline as an ancestor (timeline.c,
 * `writeTimeLineHistory`). The actual parent then appears to extend beyond the recovery target, and
 * the WAL summarizer keeps trying to read WAL that the server never replayed.
 */
import { join } from 'node:path';
import { readControlDataWithEndLsn } from '../../adapters/postgres/control-data';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { timelineHistoryFileName } from '../../core/replication/timelines';
import { removeUnreachedTimelines } from '../../core/restore/timeline-history';

/**
 * Corrects the new timeline's history file. PostgreSQL must be stopped, and the file must not have
 * been archived yet.
 */
export async function correctTimelineHistory(
  directory: string,
  binDirectory: string,
): Promise<void> {
  const { timeline } = await readControlDataWithEndLsn(directory, binDirectory);
  const path = join(directory, 'pg_wal', timelineHistoryFileName(timeline));
  const text = await readTextFileIfExists(path);
  if (text !== null) await writeFileDurably(path, removeUnreachedTimelines(text));
}
