/**
 * State transitions for the first primary, events, volumes, the lease contract and the synchronous
 * standby set.
 *
 * Rules decide when a transition happens, and the functions in this directory compute the new record.
 */
import {
  combineContracts,
  getContractHandshake,
  isSameLeaseContract,
} from '../../availability/failover/contract';
import { type LeaseContract, type VolumeTag } from '../../model/protocol';
import { MAX_STORED_EVENTS, type ClusterEvent, type ClusterState } from '../../model/state';
import { truncate } from '../../base/truncate';

/** Appends an event to the history, dropping the oldest events beyond `MAX_STORED_EVENTS`. */
export function appendClusterEvent(
  state: ClusterState,
  event: Omit<ClusterEvent, 'term'>,
): ClusterState {
  const message = truncate(event.message);
  const events = [...state.events, { ...event, message, term: state.term }].slice(
    -MAX_STORED_EVENTS,
  );
  return { ...state, events };
}

/** Records the epoch of a new operator leader, after which all writes by the previous leader fail. */
export function recordLeaderTakeover(state: ClusterState, leaderEpoch: number): ClusterState {
  return { ...state, leaderEpoch };
}

/** Records a cluster's first primary, either newly initialised or adopted from existing volumes. */
export function recordInitialPrimary(
  state: ClusterState,
  primary: string,
  begun: {
    readonly tags: readonly VolumeTag[];
    readonly timeline: number | null;
    readonly contract: LeaseContract | null;
    readonly kind: 'initialised' | 'adopted';
    readonly at: string;
  },
): ClusterState {
  const { tags, timeline, contract, kind, at } = begun;
  const tag = tags.find(({ server }) => server === primary);
  if (tag === undefined) {
    throw new Error(
      `could not record ${primary} as the initial primary: its data volume has no identity tag`,
    );
  }
  return {
    ...state,
    term: state.term + 1,
    primary,
    systemIdentifier: tag.systemIdentifier,
    initializingServer: null,
    timeline,
    contract,
    volumes: Object.fromEntries(tags.map(({ server, volumeId }) => [server, { volumeId }])),
    lastChange: { kind, at, from: null, to: primary, writeGapMs: null, lostBytes: 0 },
  };
}

export function recordVolume(state: ClusterState, tag: VolumeTag): ClusterState {
  return {
    ...state,
    volumes: { ...state.volumes, [tag.server]: { volumeId: tag.volumeId } },
  };
}

/**
 * Removes a server's volume from the state record so that the server can be recloned. Called after
 * the user has confirmed that its data is lost.
 */
export function unregisterVolume(state: ClusterState, server: string): ClusterState {
  const { [server]: _, ...volumes } = state.volumes;
  return { ...state, volumes };
}

/** Records a contract, and offers `desired` to the primary if it is a different one. */
export function recordLeaseContract(
  state: ClusterState,
  contract: LeaseContract | null,
  desired = contract,
): ClusterState {
  const before = getContractHandshake(state);
  const offer = isSameLeaseContract(contract, desired) ? null : desired;
  const isSame = isSameLeaseContract(
    combineContracts(state.contract, before.offer),
    combineContracts(contract, offer),
  );
  const revision = before.revision + (isSame ? 0 : 1);
  return { ...state, contract, contractHandshake: { term: state.term, revision, offer } };
}
