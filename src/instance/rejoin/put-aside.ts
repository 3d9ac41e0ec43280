/** Saves and reports WAL that exists only on this server. */
import { type Fork } from '../../core/replication/timelines';
import { type Using } from '../performer';
import { readOwnWal, walSource } from './compare';
import { keepDivergedWal } from './kept-wal';
import { noteLossless } from './lossless';

/** The data directory must not be overwritten until this returns and the saved WAL is durable. */
export async function putAside(
  performer: Using<'environment' | 'postgres' | 'state'>,
  fork: Fork,
  signal: AbortSignal,
): Promise<void> {
  const { environment, state } = performer;
  const own = await readOwnWal(performer);
  const divergence = await keepDivergedWal({
    volume: environment.dataVolume,
    own,
    fork,
    source: await walSource(performer, own, signal),
    term: termOf(performer),
    now: new Date(),
  });
  if (divergence === null) await noteLossless(performer);
  else state.set({ divergence });
}

/**
 * The term of the diverged WAL: a former primary's own term, or the previous term for a standby.
 */
function termOf({ postgres, state }: Using<'postgres' | 'state'>): number {
  const { assignment, marks } = state.values;
  const before = (assignment?.term ?? 1) - 1;
  const wasPrimary = postgres.report.state === 'stopped' && !postgres.report.standbySignal;
  return wasPrimary ? (marks.primaryTerm ?? before) : before;
}
