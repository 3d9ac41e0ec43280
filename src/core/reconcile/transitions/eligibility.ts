/** State transitions that record the information used to determine failover eligibility. */
import { type ClusterState, type PrimaryPosition } from '../../model/state';

export const recordPrimaryPosition = (
  state: ClusterState,
  position: Omit<PrimaryPosition, 'term'>,
  at: string,
): ClusterState => ({
  ...state,
  primaryPosition: { term: state.term, ...position, at },
});

/**
 * Records which standby replication slots must receive WAL before logical subscribers do. Null
 * means that there are no failover slots.
 */
export function recordSynchronizedSlots(
  state: ClusterState,
  slots: readonly string[] | null,
): ClusterState {
  return { ...state, subscribersAwait: slots && { term: state.term, slots } };
}
