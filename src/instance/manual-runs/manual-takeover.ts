/**
 * Prepares a server that has run without pgswarm to become the primary, although the cluster has used the
 * names of its WAL files too. The server keeps its data, and continues on a new timeline after a gap. None of
 * those files is ever archived, and no recovery can combine them with the cluster's.
 *
 * Every step can be repeated until the marker is removed.
 */
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import {
  removeFileDurably,
  syncDirectory,
  writeFileDurably,
} from '../../adapters/postgres/durable-files';
import { findUnreadableWal } from '../../adapters/postgres/readable-wal';
import { resetWal } from '../../adapters/postgres/reset-wal';
import { recoverInSingleUserMode } from '../../adapters/postgres/rewind';
import { parseWalFileName } from '../../core/backups/archive/wal-files';
import {
  newestTimelineHistory,
  parseTimelineHistory,
  timelineHistoryFileName,
} from '../../core/postgres/timelines';
import { OperatingError } from '../../core/base/errors';
import { along, positionAt } from '../../core/postgres/position';
import { type AssignedTask } from '../../core/model/protocol';
import { renderHistoryWithGap } from '../../core/postgres/wal-gap';
import { type ActionDependencies } from '../action-context';
import {
  findManualFork,
  readHistoryText,
  readManualPromotion,
  recordManualPromotion,
} from './manual-timeline';
import { removeStalePidFile } from '../postgres/data-directory';
import { reserveTimelines } from '../postgres/reserved-timelines';
import { openArchive } from '../postgres/starting';
import { dataDirectory } from '../volume/volume';
import { createWalDumpSource, type LocalWalState, readLocalWalState } from '../rejoin/compare';

/** Does nothing if that WAL is already gone. */
export async function takeOverManualRun(
  context: ActionDependencies<'archive' | 'backups' | 'environment' | 'log' | 'postgres'>,
  { reservedTimeline = 0, forkAbove = 0 }: Extract<AssignedTask, { kind: 'primary' }>,
  signal: AbortSignal,
): Promise<void> {
  const { archive, environment, log, postgres } = context;
  const directory = dataDirectory(environment.dataVolume);
  const own = await readLocalWalState(context);
  const { walDirectory, control } = own;
  const manual = await readManualPromotion(walDirectory);
  if (manual === null) return;
  if (control.clusterState !== 'shut down') await requireReplayedWal(context, own, signal);
  const history = parseTimelineHistory(await readHistoryText(walDirectory, manual.timeline));
  const fork = findManualFork(manual, history, control);
  // The history file that has the fork point is removed below.
  await recordManualPromotion(walDirectory, { timeline: fork.timeline, fromLsn: fork.lsn });
  try {
    await shutDownCleanly(context, own);
    await openArchive(context);
    const newest = newestTimelineHistory(archive.histories.all);
    const lastUsed = Math.max(reservedTimeline, forkAbove, newest.timeline);
    // An interrupted attempt may already have moved the server to its timeline.
    const timeline = Math.max(lastUsed + 1, control.timeline);
    await writeFileDurably(
      join(walDirectory, timelineHistoryFileName(timeline)),
      renderHistoryWithGap(await readHistoryText(walDirectory, fork.timeline), fork),
    );
    await resetWal(directory, environment.binDirectory, timeline);
    await removeOutdatedFiles(walDirectory, (each) => each > fork.timeline && each !== timeline);
    await reserveTimelines(directory, fork.timeline, timeline - 1);
    const droppedSlots = await dropSlots(directory);
    await archive.manualPromotions.expectRole('primary');
    log.warn('Started a new timeline after a gap in the WAL', { timeline, fork, droppedSlots });
  } finally {
    await postgres.inspect();
  }
}

/** Crash recovery ends silently at unreadable WAL, even if the data files already have later changes. */
async function requireReplayedWal(
  context: ActionDependencies<'environment'>,
  own: LocalWalState,
  signal: AbortSignal,
): Promise<void> {
  const { control, history } = own;
  const lost = await findUnreadableWal(
    positionAt(own, along(own).furthest(control.checkpointLsn, history.at(-1)?.endLsn)),
    [positionAt(own, control.endLsn)],
    await createWalDumpSource(context, own, signal),
  );
  if (lost === null) return;
  const message = `could not start PostgreSQL: WAL was written up to ${lost.toLsn}, but pg_wal is unreadable from ${lost.fromLsn}, so the data would be inconsistent. Promote another server, or run: pgswarm restore ${context.environment.cluster} --latest`;
  throw new OperatingError('transient', 'RecoveryImpossible', message);
}

async function shutDownCleanly(
  { environment }: ActionDependencies<'environment'>,
  { control }: LocalWalState,
): Promise<void> {
  const directory = dataDirectory(environment.dataVolume);
  await removeFileDurably(join(directory, 'standby.signal'));
  await removeStalePidFile(directory);
  if (control.clusterState === 'shut down') return;
  await recoverInSingleUserMode(directory, environment.binDirectory, 'starting a new timeline');
}

/**
 * A slot from before the gap would look valid and retain all WAL, but could never be read. PostgreSQL
 * removes a slot directory whose name ends with `.tmp` (slot.c, `StartupReplicationSlots`).
 */
async function dropSlots(directory: string): Promise<readonly string[]> {
  const path = join(directory, 'pg_replslot');
  const names = (await readdir(path)).filter((name) => !name.endsWith('.tmp'));
  for (const name of names) await rename(join(path, name), join(path, `${name}.tmp`));
  await syncDirectory(path);
  return names;
}

/** pg_resetwal keeps history files. It also keeps WAL summaries in early releases of PostgreSQL 17. */
async function removeOutdatedFiles(
  walDirectory: string,
  isOutdated: (timeline: number) => boolean,
): Promise<void> {
  const isOutdatedHistory = (name: string): boolean => {
    const file = parseWalFileName(name.replace(/\.(?:ready|done)$/, ''));
    return file?.kind === 'history' && isOutdated(file.timeline);
  };
  for (const folder of ['archive_status', 'summaries', '.']) {
    const path = join(walDirectory, folder);
    const names = await readdir(path).catch(fallbackIfNotFound([]));
    const removed = names.filter((name) => folder === 'summaries' || isOutdatedHistory(name));
    for (const name of removed) await rm(join(path, name));
    if (removed.length > 0) await syncDirectory(path);
  }
}
