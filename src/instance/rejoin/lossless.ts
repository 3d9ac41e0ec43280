/**
 * Records that a former primary lost no commits, so that the operator can change an unknown data
 * loss to zero.
 */
import { type PostgresReport } from '../../core/protocol';
import { type Using } from '../performer';
import { markLossless, readMarks, type VolumeMarks } from '../volume/volume';

/**
 * Returns the server's last term as primary if the data directory still contains all WAL written in
 * that term, otherwise null.
 */
export function verifiableTerm(postgres: PostgresReport, marks: VolumeMarks): number | null {
  const wasPrimary = postgres.state === 'stopped' && !postgres.standbySignal;
  return wasPrimary && !marks.isHalfRewound && marks.restored === null ? marks.primaryTerm : null;
}

/** Call after finding no commit beyond the timeline fork, and before changing the data directory. */
export async function noteLossless({
  environment,
  postgres,
  state,
}: Using<'environment' | 'postgres' | 'state'>): Promise<void> {
  const { dataVolume } = environment;
  if (verifiableTerm(postgres.report, await readMarks(dataVolume)) !== null) {
    await markLossless(dataVolume);
  }
  state.set({ marks: await readMarks(dataVolume) });
}
