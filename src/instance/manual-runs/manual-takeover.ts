/**
 * Prepares a server that has run without pgswarm to become the primary, although the cluster has used the
 * names of its WAL files too. The server keeps its data, and continues on a new timeline after a gap. None of
 * those files is ever archived, and no recovery can combine them with the cluster's.
 *
 * Every step can be repeated until the marker is removed.
 */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import {
  readTextFileIfExists,
  removeFileDurably,
  syncDirectory,
  writeFileDurably,
} from '../../adapters/postgres/durable-files';
import { resetWal } from '../../adapters/postgres/reset-wal';
import { recoverInSingleUserMode } from '../../adapters/postgres/rewind';
import { parseWalFileName } from '../../core/archive/wal-files';
import { parseTimelineHistory, timelineHistoryFileName } from '../../core/replication/timelines';
import { type AssignedTask } from '../../core/protocol';
import { type WalPosition } from '../../core/replication/types';
import { renderHistoryWithGap } from '../../core/replication/wal-gap';
import { type ActionDependencies } from '../action-context';
import {
  type ManualPromotion,
  readManualPromotion,
  recordManualPromotion,
} from './manual-timeline';
import { removeStalePidFile } from '../postgres/data-directory';
import { reserveTimelines } from '../postgres/reserved-timelines';
import { openArchive } from '../postgres/starting';
import { dataDirectory } from '../volume/volume';
import { type LocalWalState, readLocalWalState } from '../rejoin/compare';

const readHistoryText = async (walDirectory: string, timeline: number): Promise<string> =>
  (await readTextFileIfExists(join(walDirectory, timelineHistoryFileName(timeline)))) ?? '';

/** Does nothing if that WAL is already gone. */
export async function takeOverManualRun(
  context: ActionDependencies<'archive' | 'backups' | 'environment' | 'log' | 'postgres'>,
  { reservedTimeline = 0, forkAbove = 0 }: Extract<AssignedTask, { kind: 'primary' }>,
): Promise<void> {
  const { archive, environment, log, postgres } = context;
  const directory = dataDirectory(environment.dataVolume);
  const own = await readLocalWalState(context);
  const { walDirectory, control } = own;
  const manual = await readManualPromotion(walDirectory);
  if (manual === null) return;
  const fork = await findManualFork(own, manual);
  // The history file that has the fork point is removed below.
  await recordManualPromotion(walDirectory, { timeline: fork.timeline, fromLsn: fork.lsn });
  try {
    await removeFileDurably(join(directory, 'standby.signal'));
    await removeStalePidFile(directory);
    if (control.clusterState !== 'shut down') {
      await recoverInSingleUserMode(directory, environment.binDirectory, 'starting a new timeline');
    }
    await openArchive(context);
    const lastUsed = Math.max(reservedTimeline, forkAbove, archive.newestTimeline);
    // An interrupted attempt may already have moved the server to its timeline.
    const timeline = Math.max(lastUsed + 1, control.timeline);
    await removeLaterFiles(walDirectory, fork.timeline);
    await reserveTimelines(directory, fork.timeline, timeline - 1);
    await writeFileDurably(
      join(walDirectory, timelineHistoryFileName(timeline)),
      renderHistoryWithGap(await readHistoryText(walDirectory, fork.timeline), fork),
    );
    await resetWal(directory, environment.binDirectory, timeline);
    await archive.manualPromotions.expectRole('primary');
    log.warn('Started a new timeline after a gap in the WAL', { timeline, fork });
  } finally {
    await postgres.inspect();
  }
}

/** Returns the last position that the server is known to share with the cluster. */
async function findManualFork(
  { walDirectory, control }: LocalWalState,
  { timeline, fromLsn }: ManualPromotion,
): Promise<WalPosition> {
  if (fromLsn !== undefined) return { timeline, lsn: fromLsn };
  const parent = parseTimelineHistory(await readHistoryText(walDirectory, timeline)).at(-1);
  return parent === undefined
    ? { timeline: control.timeline, lsn: control.checkpointLsn }
    : { timeline: parent.timeline, lsn: parent.endLsn };
}

/** pg_resetwal keeps history files. It also keeps WAL summaries in early releases of PostgreSQL 17. */
async function removeLaterFiles(walDirectory: string, timeline: number): Promise<void> {
  const isLaterHistory = (name: string): boolean => {
    const file = parseWalFileName(name.replace(/\.(?:ready|done)$/, ''));
    return file?.kind === 'history' && file.timeline > timeline;
  };
  for (const folder of ['archive_status', 'summaries', '.']) {
    const path = join(walDirectory, folder);
    const names = await readdir(path).catch(fallbackIfNotFound([]));
    const removed = names.filter((name) => folder === 'summaries' || isLaterHistory(name));
    for (const name of removed) await rm(join(path, name));
    if (removed.length > 0) await syncDirectory(path);
  }
}
