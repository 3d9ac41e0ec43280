/** Runs pg_resetwal. */
import { join } from 'node:path';
import { timelineHistoryFileName } from '../../core/postgres/timelines';
import { syncDirectory } from './durable-files';
import { explainPostgresFailure } from './failures';
import { runProgram } from './programs';

/**
 * Removes all WAL segments, and continues on `timeline` in a later segment. Without `--force`, pg_resetwal
 * accepts only a server that was shut down cleanly, whose data files need no WAL.
 */
export async function resetWal(
  directory: string,
  binDirectory: string,
  timeline: number,
): Promise<void> {
  const lowestName = timelineHistoryFileName(timeline).replace('.history', '0'.repeat(16));
  try {
    await runProgram('pg_resetwal', ['-l', lowestName, '-D', directory], { binDirectory });
  } catch (error) {
    throw explainPostgresFailure(error, 'could not start a new timeline', 'RecoveryFailed');
  }
  await syncDirectory(join(directory, 'pg_wal'));
}
