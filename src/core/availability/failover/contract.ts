/**
 * The lease contract defines the conditions under which a primary accepts writes. During a change,
 * the primary's copy may differ from the state record, but only in the safe direction: the primary
 * must know all recorded peers, and neither its lease duration nor its `maySkip` may exceed the
 * recorded value. See docs/development/decisions/007.
 */
import { isReceivingWal } from '../replication/cascade';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { type LeaseContract } from '../../model/protocol';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { keepsRestarting, type ServerView, type ClusterView } from '../../model/situation';
import { type ServerSpec } from '../../model/spec/spec';
import { isRetiring } from '../membership/removal';
import { type ClusterState, type ContractHandshake } from '../../model/state';
import { failoverPriority } from './priority';
import { hasAutomaticFailover } from './two-managers';
import { isInSyncSet } from '../../model/sync-sets';

/** A server that has not reported for this long is removed from `LeaseContract.peers`. */
const PEER_REPORT_TIMEOUT_MS = 60_000;
/** Applies instead if the guarantee does not depend on the server, so that no failover waits for it. */
const DISPENSABLE_PEER_TIMEOUT_MS = 10_000;

/** Returns how many peers may be unreachable when the primary asks them to extend its lease. */
export const maxUnreachablePeers = (contract: LeaseContract | null): number =>
  contract?.maySkip ?? 0;

/**
 * Whether the primary must stop when its lease expires. Without peers, no server is promoted until
 * the primary is known to have stopped. On shared storage, the lease also protects the primary's
 * files while another server copies them.
 */
export const isLeaseEnforced = (
  contract: LeaseContract | null,
  isStorageShared: boolean,
): boolean => contract !== null && (contract.peers.length > 0 || isStorageShared);

/** Whether an automatic failover could ever choose one of these servers. */
const isAnyPromotable = (servers: readonly string[], view: ClusterView): boolean =>
  servers.some((name) => failoverPriority(name, view) > 0);

/** Returns the lease contract that the spec requires, or null if the primary needs no lease. */
export function desiredLeaseContract(view: ClusterView): LeaseContract | null {
  const peers = view.servers.filter((server) => isPeer(server, view)).map(({ name }) => name);
  return buildContract(view, peers, view.primary);
}

/**
 * Builds the lease contract for a newly appointed primary. Servers that are not running are
 * excluded until they are streaming. They cannot extend the lease, so depending on them could force
 * the new primary to stop.
 */
export function initialLeaseContract(view: ClusterView, primary: string): LeaseContract | null {
  const { change } = view.state;
  const oldPrimary = change?.kind === 'switchover' ? change.from : null;
  const peers = view.servers
    .filter(({ name, spec }) => name !== primary && isCandidate(name, spec, view))
    .filter(
      ({ name, asStandby, report }) =>
        asStandby !== null || name === oldPrimary || (usesSharedStorage(view) && report !== null),
    )
    .map(({ name }) => name);
  const successor = view.servers.find(({ name }) => name === primary) ?? null;
  return buildContract(view, peers, successor);
}

export const getContractHandshake = ({
  term,
  contractHandshake,
}: ClusterState): ContractHandshake =>
  contractHandshake?.term === term ? contractHandshake : { term, revision: 0, offer: null };

/**
 * Returns the lease contract to include in the primary's assignment. It depends only on the state
 * record, so each revision stands for one contract. Every version of the instance manager repeats the
 * revision in its reports.
 */
export function assignedLeaseContract({ state }: Pick<ClusterView, 'state'>): LeaseContract | null {
  const { revision, offer } = getContractHandshake(state);
  const assigned = combineContracts(state.contract, offer);
  return assigned === null || revision === 0 ? assigned : { ...assigned, revision };
}

/** Returns a contract that is safe whichever of the two is recorded. */
export function combineContracts(
  recorded: LeaseContract | null,
  offer: LeaseContract | null,
): LeaseContract | null {
  if (offer === null || recorded === null) return offer ?? recorded;
  return withMaySkip(Math.min(maxUnreachablePeers(recorded), maxUnreachablePeers(offer)), {
    ttlMs: Math.min(recorded.ttlMs, offer.ttlMs),
    peers: union(recorded.peers, offer.peers),
  });
}

/**
 * Applies the contract changes that must be stored before they are sent to the primary: removing
 * peers, lengthening or disabling the lease, and raising `maySkip` if there are enough peers.
 */
export function restrictLeaseContract(view: ClusterView): LeaseContract | null {
  const recorded = view.state.contract;
  const wanted = desiredLeaseContract(view);
  if (wanted === null || recorded === null) return null;
  const ttlMs = Math.max(recorded.ttlMs, wanted.ttlMs);
  const [skipped, toSkip] = [maxUnreachablePeers(recorded), maxUnreachablePeers(wanted)];
  // Keep all peers until the primary has acknowledged the lower `maySkip`. Otherwise, a failover
  // might not have enough peers left to confirm that the primary's lease has expired.
  // For the same reason, a peer that is being exchanged stays until its replacement is recorded.
  const peers = recorded.peers.filter((name) => wanted.peers.includes(name));
  if (toSkip < skipped || (skipped > 0 && peers.length <= skipped)) return { ...recorded, ttlMs };
  return withMaySkip(peers.length > toSkip ? toSkip : skipped, { ttlMs, peers });
}

/**
 * Whether the desired contract has been assigned, and the primary has confirmed that revision to this
 * leader. An earlier leader may have been a version that sends contracts without recording them.
 */
export function isLeaseContractAcknowledged(view: ClusterView): boolean {
  const { state, primary } = view;
  const currentAssignment = primary?.report?.currentAssignment;
  return (
    currentAssignment?.term === state.term &&
    currentAssignment.leaderEpoch === state.leaderEpoch &&
    isSameLeaseContract(currentAssignment.contract, assignedLeaseContract(view)) &&
    isSameLeaseContract(
      getContractHandshake(state).offer ?? state.contract,
      desiredLeaseContract(view),
    )
  );
}

export const isSameLeaseContract = (a: LeaseContract | null, b: LeaseContract | null): boolean =>
  JSON.stringify(a) === JSON.stringify(b);

function buildContract(
  view: ClusterView,
  peers: readonly string[],
  primary: ServerView | null,
): LeaseContract | null {
  const { ttlMs } = view.spec.failover;
  if (!hasAutomaticFailover(view, primary?.name)) return null;
  if (!isAnyPromotable(peers, view)) return { ttlMs, peers: [] };
  const nodeOf = (name: string): string | null => view.state.volumes[name]?.nodeId ?? null;
  const optional = countOptionalPeers(peers, primary?.name ?? '', nodeOf);
  return withMaySkip(canSkip(primary, view) ? optional : 0, {
    ttlMs,
    peers: peers.toSorted(),
  });
}

/**
 * Returns how many peers may be unreachable when the primary requests a lease extension. At least
 * one peer must remain to grant the extension. A peer on the primary's node does not count, because it
 * fails together with the primary and then cannot confirm that the lease has expired.
 */
export function countOptionalPeers(
  peers: readonly string[],
  primary: string,
  nodeOf: (server: string) => string | null,
): number {
  const remote = peers.filter((name) => nodeOf(name) === null || nodeOf(name) !== nodeOf(primary));
  return remote.length > 1 ? 1 : 0;
}

const withMaySkip = (maySkip: number, contract: LeaseContract): LeaseContract =>
  maySkip === 0 ? contract : { ...contract, maySkip };

/** If the primary is not reporting, its last assignment still applies, so the stored value is used. */
const canSkip = (primary: ServerView | null, { state }: ClusterView): boolean =>
  primary?.report != null || maxUnreachablePeers(state.contract) > 0;

/**
 * Whether the server should be a peer, that is, one of the servers that the primary asks for lease
 * extensions. A server qualifies by replicating from this primary, directly or through another
 * standby. A peer that has not reported for a long time is removed, because it cannot extend the
 * lease. Peers are removed only while the primary is running, since they could not be added back
 * otherwise.
 */
function isPeer(server: ServerView, view: ClusterView): boolean {
  const { name, spec, lastSeenMs } = server;
  const { state, nowMs, situation, primary } = view;
  if (name === state.primary || !isCandidate(name, spec, view)) return false;
  // A synchronous standby may have the only copy of a commit, so it must remain promotable.
  if (isRetiring(server, view) && !isInSyncSet(state, name)) return false;
  const lastContactMs = lastSeenMs ?? situation.observation.leadingSinceMs;
  const isDispensable = view.spec.replication.synchronous !== null && !isInSyncSet(state, name);
  const timeoutMs = isDispensable ? DISPENSABLE_PEER_TIMEOUT_MS : PEER_REPORT_TIMEOUT_MS;
  const isGone =
    primary?.asPrimary != null &&
    (nowMs - lastContactMs > timeoutMs || keepsRestarting(server, view));
  return !isGone && (isKnownPeer(name, view) || isReceivingWal(server, view));
}

const isKnownPeer = (name: string, view: ClusterView): boolean =>
  assignedLeaseContract(view)?.peers.includes(name) === true;

const isCandidate = (name: string, spec: ServerSpec, view: ClusterView): boolean =>
  usesSharedStorage(view) || (view.state.volumes[name] !== undefined && !hasDelayedReplay(spec));

const union = (a: readonly string[], b: readonly string[]): readonly string[] =>
  [...new Set([...a, ...b])].sort();
