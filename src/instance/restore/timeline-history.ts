/** Completes the history file of the timeline that a restore has created. */
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { readControlDataWithEndLsn } from '../../adapters/postgres/control-data';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { errorMessage } from '../../core/base/errors';
import { advanceLsn } from '../../core/postgres/lsn';
import { hasReached, positionAt } from '../../core/postgres/position';
import { noteAbandonedTimeline } from '../../core/postgres/abandoned-timeline';
import {
  type TimelineHistory,
  findForkPoint,
  newestTimelineHistory,
  parseTimelineHistory,
  timelineHistoryFileName,
} from '../../core/postgres/timelines';
import { type AbandonedTimeline } from '../../core/postgres/replication-types';
import { listTimelineWal } from '../../core/backups/restore/replay-range';
import { removeUnreachedTimelines } from '../../core/backups/restore/timeline-history';
import { findNextCommit, findPreviousCommit } from './commit-search';
import { type RestoreSources } from './plan';
import { type WalReader } from './wal-records';

interface HistoryContext {
  readonly binDirectory: string;
  /** The archive from which the directory was restored. */
  readonly archive: RestoreSources['archive'];
  readonly records: WalReader;
  /** Whether the replaced timeline has ended, and all its WAL is in that archive. */
  readonly hasEnded: boolean;
  readonly log: Log;
}

/**
 * Notes which timeline the restore has abandoned, and corrects the list of ancestors. If recovery
 * stops before its target timeline begins, PostgreSQL still lists that timeline (timeline.c,
 * `writeTimeLineHistory`). The actual parent then appears to extend beyond the recovery target, and
 * the WAL summarizer keeps trying to read WAL that the server never replayed.
 *
 * PostgreSQL must be stopped. A file that has been archived is not changed again.
 */
export async function completeTimelineHistory(
  directory: string,
  context: HistoryContext,
): Promise<AbandonedTimeline | null> {
  const { timeline } = await readControlDataWithEndLsn(directory, context.binDirectory);
  const path = join(directory, 'pg_wal', timelineHistoryFileName(timeline));
  const original = await readTextFileIfExists(path);
  if (original === null) return null;
  const text = removeUnreachedTimelines(original);
  const history = parseTimelineHistory(text);
  const noted = history.at(-1)?.abandoned;
  if (noted !== undefined) return noted;
  const abandoned = await findAbandonedTimeline({ timeline, history }, context);
  await writeFileDurably(path, abandoned === null ? text : noteAbandonedTimeline(text, abandoned));
  return abandoned;
}

/** Returns null if the restored timeline has the same commits as the one that it replaces. */
export async function findAbandonedTimeline(
  restored: TimelineHistory,
  { archive, records, hasEnded, log }: Omit<HistoryContext, 'binDirectory'>,
): Promise<AbandonedTimeline | null> {
  const contents = await archive.contents();
  if (contents === null || restored.timeline in contents.histories) return null;
  const replaced = newestTimelineHistory(contents.histories);
  const fork = findForkPoint(restored, replaced);
  if (typeof fork === 'string') return null;
  const { timeline } = replaced;
  const wal = listTimelineWal(replaced, contents);
  const isWhole = (contents.evidence ?? []).every(
    (each) =>
      each.timeline !== timeline ||
      hasReached(positionAt(wal, wal.endLsn), each, { diverged: false, unknown: false }),
  );
  const parent = restored.history.at(-1);
  const isPrefix =
    parent !== undefined &&
    hasReached(positionAt(replaced, fork.endLsn), positionAt(restored, parent.endLsn), {
      diverged: false,
      unknown: false,
    });
  const unknown = { timeline, sinceMs: 0, untilMs: Date.now(), endLsn: null };
  try {
    const first = isPrefix ? await findNextCommit(records, wal, fork.endLsn) : 'unknown';
    if (first === null && isWhole) return null;
    const bound =
      first === null || first === 'unknown'
        ? await findPreviousCommit(records, wal, fork.endLsn)
        : first;
    const sinceMs = bound === null ? 0 : Date.parse(bound.at);
    if (!hasEnded || !isWhole) return { ...unknown, sinceMs };
    const last = await findPreviousCommit(records, wal, wal.endLsn);
    return { ...unknown, sinceMs, endLsn: last === null ? wal.endLsn : advanceLsn(last.lsn, 1) };
  } catch (error) {
    // Discarded WAL must not keep the restored cluster from starting.
    log.warn('Could not read the WAL of the abandoned timeline', { error: errorMessage(error) });
    return unknown;
  }
}
