/** State transitions that record the information used to determine failover eligibility. */
import { type Lsn } from '../postgres/lsn';
import { type ClusterState } from '../state';

export const recordPrimaryPosition = (state: ClusterState, lsn: Lsn, at: string): ClusterState => ({
  ...state,
  primaryPosition: { term: state.term, lsn, at },
});

/**
 * Records which standby replication slots must receive WAL before logical subscribers do. Null
 * means that there are no failover slots.
 */
export function recordSynchronizedSlots(
  state: ClusterState,
  slots: readonly string[] | null,
): ClusterState {
  const { subscribersAwait: _, ...rest } = state;
  return slots === null ? rest : { ...rest, subscribersAwait: { term: state.term, slots } };
}
