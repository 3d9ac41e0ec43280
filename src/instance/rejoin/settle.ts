/** Completes a rejoin once the server is streaming. */
import { type Action } from '../next-action/action';
import { type Using } from '../performer';
import { readMarks, removeOldCopy } from '../volume/volume';

/** Clears the rejoin state and deletes the copy that a reclone replaced. */
export async function settle(
  { environment, state }: Using<'environment' | 'state'>,
  _: Extract<Action, { kind: 'settle' }>,
  signal: AbortSignal,
): Promise<void> {
  const { dataVolume } = environment;
  state.set({ rejoin: null });
  if (!state.values.marks.hasOldCopy) return;
  state.set({ busy: 'removing the old data directory after a reclone' });
  try {
    await removeOldCopy(dataVolume, signal);
  } finally {
    state.set({ marks: await readMarks(dataVolume), busy: null });
  }
}
