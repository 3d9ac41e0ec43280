/**
 * Keeps a standby from replaying an old timeline beyond the point where the primary's timeline
 * branched off. PostgreSQL reads the old timeline's segment in pg_wal if it cannot get the new one,
 * and then does not stop at the fork.
 */
import { summarizeDivergedWal } from '../../adapters/postgres/diverged-wal';
import { listForksWithoutSuccessor, truncateTimelineWal } from '../../adapters/postgres/wal-pages';
import { hasReached, positionAt } from '../../core/postgres/position';
import { findForkPoint, type TimelineHistory } from '../../core/postgres/timelines';
import { type ActionDependencies } from '../action-context';
import { hasBackupLabel } from '../postgres/data-directory';
import { dataDirectory } from '../volume/volume';
import { createWalDumpSource, getWalDirectory, readLocalWalState } from './compare';
import { preserveDivergedWal } from './preserve-wal';

/**
 * Saves and then removes the WAL that a stopped standby has received but not replayed, if it is not
 * part of the primary's history. A standby that has replayed such WAL is left for a rewind.
 */
export async function discardAbandonedWal(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'state'>,
  primary: TimelineHistory,
  signal: AbortSignal,
): Promise<void> {
  const own = await readLocalWalState(context);
  const first = findForkPoint(own, primary);
  if (typeof first === 'string' || first.timeline !== own.timeline) return;
  const replayed = positionAt(own, own.control.endLsn);
  if (!hasReached(positionAt(first, first.endLsn), replayed, { diverged: false, unknown: false })) {
    return;
  }
  if (await hasBackupLabel(dataDirectory(context.environment.dataVolume))) return;
  const source = { ...(await createWalDumpSource(context, own, signal)), recordsMax: 1 };
  // The control file names the timeline of replay, but later ones may have been received too.
  for (const [index, fork] of primary.history.entries()) {
    const { timeline, endLsn: fromLsn } = fork;
    if (timeline < own.timeline) continue;
    const { ends } = await summarizeDivergedWal([{ timeline, fromLsn, endLsn: null }], source);
    const hasRecords = ends.length > 0;
    if (hasRecords) {
      const history = primary.history.slice(0, index);
      await preserveDivergedWal(context, fork, signal, { timeline, history });
    }
    // The beginning of an incomplete record must go too, or replay would wait for its end.
    await truncateTimelineWal(await getWalDirectory(context), timeline, fromLsn);
    if (!hasRecords) continue;
    context.log.info("Removed WAL that is not part of the primary's history", {
      timeline,
      fromLsn,
    });
  }
}

/**
 * pg_rewind keeps the old timeline's segment that contains the fork, but cannot copy the new timeline's
 * if the source has removed it. The abandoned records were saved before the rewind.
 */
export async function discardWalLeftByRewind(
  context: ActionDependencies<'archive' | 'environment' | 'postgres'>,
): Promise<void> {
  if (!(await hasBackupLabel(dataDirectory(context.environment.dataVolume)))) return;
  const { history } = await readLocalWalState(context);
  const wal = await getWalDirectory(context);
  for (const { timeline, endLsn } of await listForksWithoutSuccessor(wal, history)) {
    await truncateTimelineWal(wal, timeline, endLsn);
  }
}
