/** Checks that an in-place restore to "latest" replayed all the WAL that its plan expected. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readControlFields } from '../../adapters/postgres/control-data';
import { filterSegmentsFrom } from '../../core/archive/inventory';
import { segmentNumberBeforeLsn } from '../../core/archive/wal-files';
import { timelineHistoryFileName, parseTimelineHistory } from '../../core/replication/timelines';
import { formatAcceptDataLossHint } from '../../core/restore/later-wal';
import { describeCorruptWal } from '../../core/restore/lost-wal';
import { type RestoreProgress } from '../../core/restore/types';
import { type Archive } from '../archive/archive';
import { dataDirectory } from '../volume/volume';
import { readRestoreState } from './in-place';

interface ReplayContext {
  readonly volume: string;
  readonly binDirectory: string;
  readonly archive: Pick<Archive, 'damaged'>;
}

/**
 * Detects a replay that ended early. `timeline` is the new timeline of the promoted copy. The end
 * of replay is read from that timeline's history file, because the value of
 * pg_last_wal_replay_lsn() is lost on restart.
 */
export async function detectIncompleteReplay(
  { volume, binDirectory, archive }: ReplayContext,
  timeline: number | null,
): Promise<Pick<RestoreProgress, 'state' | 'remark'> | null> {
  const journal = await readRestoreState(volume);
  if (journal?.target.point.kind !== 'latest' || journal.walEndsAtLsn === null) return null;
  const directory = dataDirectory(volume);
  const history = await readFile(
    join(directory, 'pg_wal', timelineHistoryFileName(timeline ?? 0)),
    'utf8',
  );
  const end = parseTimelineHistory(history).at(-1);
  if (end === undefined) {
    throw new Error(
      'could not determine where WAL replay ended: the timeline history file is empty',
    );
  }
  if (end.endLsn === journal.walEndsAtLsn) return null;
  const bytes = Number((await readControlFields(directory, binDirectory)).segmentBytes);
  if (
    segmentNumberBeforeLsn(end.endLsn, bytes) >= segmentNumberBeforeLsn(journal.walEndsAtLsn, bytes)
  ) {
    return null;
  }
  const damaged = filterSegmentsFrom(archive.damaged(), segmentNumberBeforeLsn(end.endLsn, bytes));
  const remark =
    `could not replay all WAL: replay ended at ${end.endLsn}, but the archive extends to ` +
    `${journal.walEndsAtLsn}${describeCorruptWal(damaged, bytes)}. ${formatAcceptDataLossHint({ timeline: end.timeline, lsn: end.endLsn })}`;
  return { state: 'ended', remark };
}
