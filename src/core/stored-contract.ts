/**
 * Stores the primary's lease settings (`LeaseContract`) in a backward-compatible format.
 *
 * Older operators ignore `maySkip`, so they could promote a standby after one roll call response
 * when two are required. Settings that include `maySkip` are therefore stored in
 * `contractSkipping`, and `contract` is set to null. An older operator then assumes that the
 * primary may have no lease, and waits for the primary to confirm new settings.
 *
 * Settings that include `selfRenewal` are hidden from older operators in the same way. They need a
 * third field, because version 0.2.0 reads `contractSkipping`.
 */
import { maxUnreachablePeers } from './failover/contract';
import { type LeaseContract } from './protocol';
import { type ClusterState } from './state';

interface StoredClusterState extends ClusterState {
  /**
   * The lease settings, if they include `maySkip`. They are valid only in the leader epoch in which
   * they were written. A different epoch means that an older operator, which ignores this field,
   * has since been the leader.
   */
  readonly contractSkipping?: LeaseContract & { readonly leaderEpoch: number };
  readonly contractSelfRenewing?: LeaseContract & { readonly leaderEpoch: number };
}

export function encodeStoredLeaseContract(state: ClusterState): StoredClusterState {
  const { contract, leaderEpoch } = state;
  if (contract?.selfRenewal !== undefined) {
    return { ...state, contract: null, contractSelfRenewing: { leaderEpoch, ...contract } };
  }
  return contract === null || maxUnreachablePeers(contract) === 0
    ? state
    : { ...state, contract: null, contractSkipping: { leaderEpoch, ...contract } };
}

export function decodeStoredLeaseContract({
  contractSkipping,
  contractSelfRenewing,
  ...state
}: StoredClusterState): ClusterState {
  const stored = contractSkipping ?? contractSelfRenewing;
  if (stored === undefined || state.contract !== null) return state;
  const { leaderEpoch, ...contract } = stored;
  return leaderEpoch === state.leaderEpoch ? { ...state, contract } : state;
}
