/**
 * Records that a former primary lost no commits, so that the operator can report zero data loss
 * instead of an unknown amount.
 */
import { type PostgresReport } from '../../core/model/protocol';
import { type ActionDependencies } from '../action-context';
import { markTermLossless, readVolumeMarkers, type VolumeMarkers } from '../volume/volume';

/**
 * Returns the server's last term as primary if the data directory still contains all WAL written in
 * that term, otherwise null.
 */
export function findPrimaryTermWithIntactWal(
  postgres: PostgresReport,
  marks: VolumeMarkers,
): number | null {
  const wasPrimary = postgres.state === 'stopped' && !postgres.standbySignal;
  return wasPrimary && !marks.isRewindInterrupted && marks.restored === null
    ? marks.primaryTerm
    : null;
}

/**
 * Records that no commits were lost. Call this after verifying that there are no commits past the
 * timeline fork, and before modifying the data directory.
 */
export async function recordLosslessRejoin({
  environment,
  postgres,
  state,
}: ActionDependencies<'environment' | 'postgres' | 'state'>): Promise<void> {
  const { dataVolume } = environment;
  if (findPrimaryTermWithIntactWal(postgres.report, await readVolumeMarkers(dataVolume)) !== null) {
    await markTermLossless(dataVolume);
  }
  state.set({ markers: await readVolumeMarkers(dataVolume) });
}
