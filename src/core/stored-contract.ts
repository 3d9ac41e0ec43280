/**
 * Stores a lease contract that has `maySkip` in a way that is safe for older operators. An older
 * operator would ignore `maySkip` and promote a standby after one roll call answer when two are
 * required. Such a contract is therefore stored in a separate field, with `contract` set to null.
 * An older operator then assumes that the primary may have no lease, and waits for the primary to
 * confirm a new contract.
 */
import { skippablePeerCount } from './failover/contract';
import { type LeaseContract } from './protocol';
import { type ClusterState } from './state';

interface StoredClusterState extends ClusterState {
  /**
   * Valid only in the leader epoch in which it was written. If the epoch differs, an older operator
   * that ignores this field has been the leader in the meantime.
   */
  readonly contractSkipping?: LeaseContract & { readonly leaderEpoch: number };
}

export function encodeStoredContract(state: ClusterState): StoredClusterState {
  const { contract, leaderEpoch } = state;
  return contract === null || skippablePeerCount(contract) === 0
    ? state
    : { ...state, contract: null, contractSkipping: { leaderEpoch, ...contract } };
}

export function decodeStoredContract({
  contractSkipping,
  ...state
}: StoredClusterState): ClusterState {
  if (contractSkipping === undefined || state.contract !== null) return state;
  const { leaderEpoch, ...contract } = contractSkipping;
  return leaderEpoch === state.leaderEpoch ? { ...state, contract } : state;
}
