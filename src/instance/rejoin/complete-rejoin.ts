/** Completes a rejoin once the server is streaming. */
import { type InstanceAction } from '../next-action/action';
import { type ActionDependencies } from '../action-context';
import { readVolumeMarkers, removeOldDataDirectory } from '../volume/volume';

/** Clears the rejoin state and deletes any old data directory left by a reclone. */
export async function completeRejoin(
  { environment, state }: ActionDependencies<'environment' | 'state'>,
  _: Extract<InstanceAction, { kind: 'settle' }>,
  signal: AbortSignal,
): Promise<void> {
  const { dataVolume } = environment;
  state.set({ rejoin: null });
  if (!state.values.markers.hasOldCopy) return;
  state.set({ busy: 'removing the old data directory after a reclone' });
  try {
    await removeOldDataDirectory(dataVolume, signal);
  } finally {
    state.set({ markers: await readVolumeMarkers(dataVolume), busy: null });
  }
}
