/**
 * Lists a cluster's operations. An operation that cannot continue is not running, so that a failed
 * update or reclone never holds up backups.
 */
import { isSwitchoverRequiredForRestart, nextServerToRestart } from '../restarts/order';
import { findRestartBlocker, promotableStandbys } from '../restarts/rollout';
import { isReplicatingAsConfigured, mayBeWorking } from '../replication/following';
import { type ClusterView, type ServerView } from '../../model/situation';
import {
  findServiceDrifts,
  hasServiceDrifted,
  isContainerBeingReplaced,
} from '../../swarm/services/drift';
import { describeOperation, findWait } from './conflicts';
import { type Operation, type OperationKind, type RequestKind } from '../../model/types/operations';
import { listRecordedOperations, REVERT_UPDATE } from './recorded';
import { findSwitchoverBlocker } from '../failover/switchover-blocker';
import { isSwitchoverDeclared } from '../membership/succession';
import { isServerStuck } from '../../swarm/servers/unresponsive';

/** A server that is not back this long after its service was updated is considered stuck. */
const CONTAINER_START_TIMEOUT_MS = 5 * 60_000;

const OPERATIONS = new WeakMap<ClusterView, readonly Operation[]>();

export function listOperations(view: ClusterView): readonly Operation[] {
  const known = OPERATIONS.get(view) ?? deriveOperations(view);
  OPERATIONS.set(view, known);
  return known;
}

/** Returns why the request may not begin or continue now, or null if it may. */
export function findOperationBlocker(
  view: ClusterView,
  kind: RequestKind,
  server = '',
): string | null {
  const conflict = findWait({ kind, server }, listOthers(listOperations(view), kind));
  return conflict === null ? null : describeOperation(conflict.operation);
}

/** A request that is in the state record does not wait for itself. */
export const listOthers = (
  operations: readonly Operation[],
  kind: RequestKind,
): readonly Operation[] => operations.filter(({ request }) => request !== kind);

/** Each of these can wait for the ones before it, but not for those after it. */
const RESUMABLE: readonly OperationKind[] = ['reclone', 'restart', 'update'];

function deriveOperations(view: ClusterView): readonly Operation[] {
  const { state, situation } = view;
  const found = [
    ...listRecordedOperations(state, situation.record.deletion !== null),
    ...findContainerUpdate(view),
    ...findDeclaredSwitchover(view),
  ];
  return RESUMABLE.reduce<readonly Operation[]>(
    (operations, kind) =>
      operations.map((each) =>
        each.kind === kind && each.stage === 'running' && !canContinue(each, operations, view)
          ? { ...each, stage: each.id === undefined && kind === 'update' ? 'due' : 'queued' }
          : each,
      ),
    found,
  );
}

function canContinue(
  { kind, request, servers = [] }: Operation,
  operations: readonly Operation[],
  view: ClusterView,
): boolean {
  const [next = ''] = servers;
  if (
    request !== undefined &&
    findWait({ kind: request, server: next }, listOthers(operations, request))
  ) {
    return false;
  }
  const isReclone = kind === 'reclone';
  if (!isReclone && view.state.restart === null) return true;
  const name = isReclone ? servers[0] : nextServerToRestart(view.state);
  const server = view.servers.find((each) => each.name === name);
  if (server === undefined || isServerStuck(server, view)) return false;
  // A move ends as soon as its new container reports an empty volume.
  if (view.state.storageMove?.server === name && isReclone) {
    return (
      server.report === null ||
      hasServiceDrifted(server, view) ||
      isContainerBeingReplaced(server, view)
    );
  }
  return kind !== 'update' || !isRolloutPostponed(server, view);
}

function isRolloutPostponed(server: ServerView, view: ClusterView): boolean {
  const { state } = view;
  if (isSwitchoverRequiredForRestart(state) && server === view.primary && state.change === null) {
    const targets = promotableStandbys(view);
    const hasNoTarget = targets.every((target) => findSwitchoverBlocker(view, target) !== null);
    if (targets.length > 0 && hasNoTarget) return true;
  }
  if (isSwitchoverRequiredForRestart(state) && state.abortedSwitchover !== null) return true;
  const hasRestarted = server.report?.restartedFor === state.restart?.id;
  return (
    mayBeWorking(server, view) && !hasRestarted && findRestartBlocker(view, server.name) !== null
  );
}

function isReturningFromUpdate(server: ServerView, view: ClusterView): boolean {
  const atMs = view.situation.observation.updates?.[server.name]?.atMs ?? -Infinity;
  if (view.nowMs - atMs > CONTAINER_START_TIMEOUT_MS || isServerStuck(server, view)) return false;
  const isBack = server.asPrimary !== null || isReplicatingAsConfigured(server, view);
  return !isBack || isContainerBeingReplaced(server, view);
}

/** The standbys' containers are replaced without an entry in the state record. */
function findContainerUpdate(view: ClusterView): readonly Operation[] {
  if (view.state.systemIdentifier === null || view.state.restart !== null) return [];
  const returning = view.servers.filter((server) => isReturningFromUpdate(server, view));
  const outdated = findServiceDrifts(view).map(({ server }) => server);
  const servers = [...new Set([...returning, ...outdated])].map(({ name }) => name);
  if (servers.length === 0) return [];
  return [
    {
      kind: 'update',
      stage: returning.length > 0 ? 'running' : 'due',
      request: 'update',
      description: `a rolling update of ${servers.join(', ')}`,
      servers,
      cancel: REVERT_UPDATE,
    },
  ];
}

function findDeclaredSwitchover(view: ClusterView): readonly Operation[] {
  const { spec, state } = view;
  const { primary, change, request } = state;
  if (primary === null || !isSwitchoverDeclared(view) || change !== null || request !== null) {
    return [];
  }
  const restoration =
    view.primary?.isRemoved === true ? `restore the entry for ${primary} and ` : '';
  return [
    {
      kind: 'switchover',
      stage: 'due',
      request: 'switchover',
      description: `a switchover from ${primary} to ${spec.primary}`,
      cancel: `To cancel it, ${restoration}set spec.primary to ${primary}.`,
    },
  ];
}
