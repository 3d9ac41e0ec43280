/**
 * Stores lease contracts in a backward-compatible format.
 *
 * Older operators ignore `maySkip`, so they could promote a standby after one roll call response
 * when two are required. A contract with `maySkip` is therefore stored in a separate field, and
 * `contract` is set to null. An older operator then assumes that the primary may have no lease, and
 * waits for the primary to confirm a new contract. The same applies to `selfRenewal`, which needs
 * a field of its own because 0.2.0 reads `contractSkipping`.
 */
import { maxUnreachablePeers } from './failover/contract';
import { type LeaseContract } from './protocol';
import { type ClusterState } from './state';

interface StoredClusterState extends ClusterState {
  /**
   * A lease contract that uses `maySkip`. It is valid only in the leader epoch in which it was
   * written. A different epoch means that an older operator, which ignores this field, has since
   * been the leader.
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
