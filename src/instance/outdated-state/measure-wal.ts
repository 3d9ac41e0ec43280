/**
 * Finds the end of a stopped server's WAL. After a crash, the control file provides only a lower
 * bound.
 */
import { summarizeDivergedWal } from '../../adapters/postgres/diverged-wal';
import { type Lsn } from '../../core/postgres/lsn';
import { along, latestPosition, positionAt } from '../../core/postgres/position';
import { type ActionDependencies } from '../action-context';
import { createWalDumpSource, readLocalWalState } from '../rejoin/compare';

export async function measureWalEnd(
  context: ActionDependencies<'environment' | 'postgres'>,
  signal: AbortSignal,
): Promise<Lsn> {
  const own = await readLocalWalState(context);
  const { timeline, history, control } = own;
  if (control.clusterState === 'shut down') return control.endLsn;
  const fromLsn = along(own).furthest(control.checkpointLsn, history.at(-1)?.endLsn);
  const source = await createWalDumpSource(context, own, signal);
  const { ends } = await summarizeDivergedWal([{ timeline, fromLsn, endLsn: null }], source);
  return latestPosition(
    positionAt(own, control.endLsn),
    ...ends.map((end) => positionAt(end, end.endLsn)),
  ).lsn;
}
