/** Determines which standbys are eligible to be synchronous. */
import { failoverPriority } from '../failover/priority';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { along } from '../../postgres/position';
import { type PrimaryReport } from '../../model/protocol';
import { keepsRestarting, type ServerView, type ClusterView } from '../../model/situation';
import { type SyncReplicationState } from '../../model/state';
import { initialSyncSet, initialSyncState, type SyncCandidate } from './sync';
import { hasServiceDrifted } from '../../swarm/services/drift';
import { hasPersistentDiskFault } from '../../swarm/servers/disk-health';

/**
 * A standby may become synchronous once its lag is below this value. It can then catch up in well
 * under a second.
 */
export const SYNC_CANDIDATE_MAX_LAG_BYTES = 16 * 1024 * 1024;
/** The time allowed for standbys to connect to a newly promoted primary. */
export const RECONNECT_GRACE_MS = 3_000;

/**
 * Returns the initial synchronous replication state for a new primary. In a switchover, the old
 * primary is treated as a running standby because it rejoins immediately, unless its
 * container is about to be replaced.
 */
export function syncStateForNewPrimary(view: ClusterView, primary: string): SyncReplicationState {
  const { change } = view.state;
  const returning = change?.kind === 'switchover' ? change.from : null;
  const standbys = eligibleSyncStandbys(view, primary).map((server) => ({
    ...toSyncCandidate(server, view, null),
    ...lastResortField(server, view, primary),
    isRunning:
      isWorkingStandby(server) ||
      (server.name === returning &&
        server.report?.isLeaving !== true &&
        !hasServiceDrifted(server, view)),
  }));
  return initialSyncState(initialSyncSet(view.spec.replication.synchronous, standbys));
}

/**
 * Returns the standbys that are eligible to be synchronous. Diverged standbys are excluded, because
 * their acknowledgments cannot be trusted and they are about to be recloned. They are included only
 * if durability is `required` and there is no other standby, because PostgreSQL rejects an empty
 * list. By default, commits wait only for standbys that could be promoted automatically.
 */
export function eligibleSyncStandbys(
  view: ClusterView,
  primary: string | null,
): readonly ServerView[] {
  const { servers, spec, situation } = view;
  const isDeclared = situation.record.spec.replication.synchronous !== null;
  const standbys = servers
    .filter((each) => each.name !== primary && !hasDelayedReplay(each.spec))
    .filter(({ name }) => isDeclared || failoverPriority(name, view) > 0);
  const consistent = standbys.filter(({ report }) => report?.strayLsn === undefined);
  const mustWait = spec.replication.synchronous?.durability === 'required';
  return consistent.length === 0 && mustWait ? standbys : consistent;
}

/** Marks a standby that is to become delayed, or that shares the node of `primary`. */
export function lastResortField(
  { name, nodeId }: ServerView,
  { servers, situation }: ClusterView,
  primary: string | null,
): Pick<SyncCandidate, 'isLastResort'> {
  const isWithPrimary = servers.some(
    (each) => each.name === primary && nodeId !== null && each.nodeId === nodeId,
  );
  const isDelayDeclared = situation.record.spec.servers.some(
    (each) => each.name === name && hasDelayedReplay(each),
  );
  return isWithPrimary || isDelayDeclared ? { isLastResort: true } : {};
}

export function toSyncCandidate(
  server: ServerView,
  view: ClusterView,
  primary: PrimaryReport | null,
): SyncCandidate {
  const { name } = server;
  const row = primary?.standbys.find((standby) => standby.server === name) ?? null;
  const isSlow = primary?.slowStandbys?.includes(name) === true;
  const isSteady = !keepsRestarting(server, view);
  const isStreaming =
    row?.state === 'streaming' && isSteady && !isSlow && !hasPersistentDiskFault(server);
  return {
    name,
    priority: failoverPriority(name, view),
    isStreaming: isStreaming || (isInWanted(name, view) && isInReconnectGracePeriod(view)),
    isCaughtUp:
      primary !== null &&
      row?.flushedLsn != null &&
      along(primary).bytesBetween(row.flushedLsn, primary.lsn) < SYNC_CANDIDATE_MAX_LAG_BYTES,
    isRunning: isSteady && isWorkingStandby(server),
  };
}

/**
 * Whether the server is a running standby with a working disk. A standby whose disk has failed can
 * neither acknowledge commits nor take part in a failover.
 */
const isWorkingStandby = (server: ServerView): boolean =>
  server.asStandby !== null && !hasPersistentDiskFault(server);

const isInWanted = (name: string, { state }: ClusterView): boolean =>
  state.sync.wanted?.names.includes(name) ?? false;

/**
 * Whether the standbys are still within the grace period for connecting to a new primary. This uses
 * the wall clock, which may jump. A jump affects only how long commits wait, not any safety
 * guarantee.
 */
export function isInReconnectGracePeriod({ state, situation }: ClusterView): boolean {
  if (state.lastChange === null) return false;
  const sinceMs = Date.parse(situation.now) - Date.parse(state.lastChange.at);
  return sinceMs >= 0 && sinceMs < RECONNECT_GRACE_MS;
}
