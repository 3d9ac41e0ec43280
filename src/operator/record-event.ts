/** Adds events from outside the control loop to a cluster's history. */
import { stateRecordName } from '../core/base/names';
import { type Store } from '../core/model/ports';
import { type ClusterEvent, type ClusterState } from '../core/model/state';
import { appendClusterEvent } from '../core/reconcile/transitions/roles';
import { retryOnConflict } from '../adapters/retry';

/**
 * Adds an event to the state record and returns whether it was written. Duplicates are skipped, so
 * that a new leader does not record the same event again.
 */
export async function recordClusterEvent(
  store: Store,
  cluster: string,
  event: Omit<ClusterEvent, 'term'>,
): Promise<boolean> {
  return await retryOnConflict(async () => {
    const present = await store.read<ClusterState>(stateRecordName(cluster));
    const isSame = ({ rule, message }: ClusterEvent): boolean =>
      rule === event.rule && message === event.message;
    if (present === null || present.value.events.some(isSame)) return false;
    await store.update(present, appendClusterEvent(present.value, event));
    return true;
  });
}
