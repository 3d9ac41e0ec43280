/**
 * Stores a contract with `maySkip` so that earlier operators remain safe. They would ignore the
 * field and promote after one roll call answer where two are required. The contract is therefore
 * stored in a separate field, with `contract` set to null. An earlier operator then assumes that
 * the primary may have no lease, and has it confirm a new contract before relying on one.
 */
import { skippablePeerCount } from './failover/contract';
import { type LeaseContract } from './protocol';
import { type ClusterState } from './state';

interface StoredClusterState extends ClusterState {
  /**
   * Valid only in the leader epoch in which it was written. A different epoch means that an
   * operator that ignores this field has led since.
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
