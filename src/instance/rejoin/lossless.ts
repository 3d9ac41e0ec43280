/** The evidence with which an old primary corrects an unknown data loss to zero. */
import { type PostgresReport } from '../../core/protocol';
import { type Using } from '../performer';
import { markLossless, readMarks, type VolumeMarks } from '../volume/volume';

/** The term of which the data directory still has all the WAL that it wrote as primary, if any. */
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
