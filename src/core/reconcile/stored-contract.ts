/**
 * Stores the primary's lease settings (`LeaseContract`) in a backward-compatible format.
 *
 * Older operators ignore `maySkip`, so they could promote a standby after one roll call response
 * when two are required. Settings that include `maySkip` are therefore stored in
 * `contractSkipping`, and `contract` is set to null. An older operator then assumes that the
 * primary may have no lease, and waits for the primary to confirm new settings.
 *
 * `contractSelfRenewing` (0.3.0 to 0.5.0) is dropped, because such a primary was not bound by its lease.
 */
import { maxUnreachablePeers } from '../availability/failover/contract';
import { type LeaseContract } from '../model/protocol';
import { type ClusterState } from '../model/state';

interface StoredClusterState extends ClusterState {
  /**
   * The lease settings, if they include `maySkip`. They are valid only in the leader epoch in which
   * they were written. A different epoch means that an older operator, which ignores this field,
   * has since been the leader.
   */
  readonly contractSkipping?: LeaseContract & { readonly leaderEpoch: number };
  readonly contractSelfRenewing?: unknown;
}

export function encodeStoredLeaseContract(state: ClusterState): StoredClusterState {
  const { contract, leaderEpoch } = state;
  return contract === null || maxUnreachablePeers(contract) === 0
    ? state
    : { ...state, contract: null, contractSkipping: { leaderEpoch, ...contract } };
}

export function decodeStoredLeaseContract({
  contractSkipping: stored,
  contractSelfRenewing: _,
  ...state
}: StoredClusterState): ClusterState {
  if (stored === undefined || state.contract !== null) return state;
  const { leaderEpoch, ...contract } = stored;
  return leaderEpoch === state.leaderEpoch ? { ...state, contract } : state;
}
