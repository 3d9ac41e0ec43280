/** Adds events from outside the control loop to a cluster's history. */
import { OperatingError } from '../core/base/errors';
import { stateRecordName } from '../core/base/names';
import { type Store } from '../core/model/ports';
import { type ClusterEvent, type ClusterState } from '../core/model/state';
import { appendClusterEvent } from '../core/reconcile/transitions/roles';

/** The maximum number of attempts if a write conflicts with one of the controller's writes. */
const MAX_WRITE_ATTEMPTS = 5;

/**
 * Adds an event to the state record and returns whether it was written. Duplicates are skipped, so
 * that a new leader does not record the same event again.
 */
export async function recordClusterEvent(
  store: Store,
  cluster: string,
  event: Omit<ClusterEvent, 'term'>,
): Promise<boolean> {
  for (let attempt = 1; ; attempt += 1) {
    const present = await store.read<ClusterState>(stateRecordName(cluster));
    if (present === null || isKnown(present.value, event)) return false;
    try {
      await store.update(present, appendClusterEvent(present.value, event));
      return true;
    } catch (error) {
      const isStale = error instanceof OperatingError && error.kind === 'stale';
      if (!isStale || attempt === MAX_WRITE_ATTEMPTS) throw error;
    }
  }
}

const isKnown = (
  { events }: ClusterState,
  { rule, message }: Omit<ClusterEvent, 'term'>,
): boolean => events.some((each) => each.rule === rule && each.message === message);
