/** Condition checks for the primary and for replication. */
import { isReplicatingAsConfigured } from '../../availability/replication/following';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { type ClusterView, type ServerView } from '../../model/situation';
import { WORKER_STALLED_CODE } from '../../model/workers';
import { DATA_VOLUME_SPACE_MEASUREMENT, NO_PRIMARY_RESULT } from '../../model/evidence';
import {
  createFailedResult,
  createPassedResult,
  createNotConfiguredResult,
  createUnknownResult,
  type ConditionCheck,
  type ConditionCheckContext,
  type ConditionCheckResult,
} from '../../model/condition-result';
import { type Reason } from '../../base/reasons';
import { describeSyncSet } from '../../model/sync-sets';

export const checkReady: ConditionCheck = (view, context) => {
  const { change } = view.state;
  if (change?.phase === 'electing') {
    return createFailedResult('Electing', `a failover from ${change.from} is in progress`);
  }
  const { primary } = view;
  if (primary?.asPrimary == null) {
    return createFailedResult('PrimaryUnknown', NO_PRIMARY_RESULT.message);
  }
  return (
    writeObstacle(primary, view, context) ?? createPassedResult('the primary is accepting writes')
  );
};

const WRITE_OBSTACLES: readonly Reason[] = ['WraparoundLimit', 'CommitsWaiting'];

/** A standby reconnects, or follows a new timeline, only after it has replayed all of its WAL. */
const describeHeldStandbys = ({ servers }: ClusterView): string =>
  servers
    .filter(({ asStandby }) => asStandby?.heldBy !== undefined)
    .map(({ name, asStandby }) => `. On ${name}, ${asStandby?.heldBy ?? ''}`)
    .join('');

/** Explains why a running primary cannot commit, or returns null if it can. */
function writeObstacle(
  { name, report }: ServerView,
  view: ClusterView,
  { getRuleFailure }: ConditionCheckContext,
): ConditionCheckResult | null {
  if (getRuleFailure('Synchronous')?.reason === 'SyncStandbyMissing') {
    const advice =
      view.spec.replication.synchronous?.durability === 'required'
        ? '. If none can be recovered, set replication.synchronous.durability to preferred, and run pgswarm apply'
        : '';
    return createFailedResult(
      'WritesBlocked',
      `commits on ${name} are waiting for a synchronous standby${describeHeldStandbys(view)}${advice}`,
    );
  }
  if (report?.dataVolume?.stage === 'full') {
    return createFailedResult(
      'WritesBlocked',
      `${name} is read-only because its data volume is full`,
    );
  }
  if (report?.areConnectionsHanging === true) {
    return createFailedResult('WritesBlocked', `${name} is not answering new connections`);
  }
  const limit = report?.findings?.find(({ reason }) => WRITE_OBSTACLES.includes(reason));
  if (limit !== undefined) return createFailedResult('WritesBlocked', limit.message);
  const worker = report?.workers?.find(
    (each) => each.name === DATA_VOLUME_SPACE_MEASUREMENT.worker,
  );
  return worker?.failure?.reason === WORKER_STALLED_CODE
    ? createFailedResult('WritesBlocked', `the data volume on ${name} is not responding`)
    : null;
}

export const checkServersReady: ConditionCheck = (view) => {
  const standbys = view.servers.filter((server) => server !== view.primary);
  if (standbys.length === 0) return createNotConfiguredResult('the cluster has no standby');
  const detached = standbys.find((server) => !isReplicatingAsConfigured(server, view));
  if (detached !== undefined) {
    return createFailedResult(
      'StandbyNotStreaming',
      `${detached.name} is not replicating from the primary`,
    );
  }
  return createPassedResult(
    usesSharedStorage(view)
      ? 'every standby is ready to take over'
      : 'all standbys are replicating as configured',
  );
};

export const checkSynchronousReplication: ConditionCheck = ({ spec, state, primary }) => {
  if (spec.replication.synchronous === null) {
    return createNotConfiguredResult('replication is asynchronous');
  }
  if (primary?.asPrimary == null) return NO_PRIMARY_RESULT;
  const { guaranteed } = state.sync;
  const streaming = primary.asPrimary.standbys.filter(
    (each) => each.state === 'streaming' && guaranteed?.names.includes(each.server) === true,
  );
  return streaming.length < spec.replication.synchronous.number
    ? createUnknownResult(
        'EvidenceMissing',
        `${primary.name} has not confirmed that enough synchronous standbys are streaming`,
      )
    : createPassedResult(
        `every acknowledged commit is replicated to ${describeSyncSet(guaranteed)}`,
      );
};

export const checkPrimaryAsDeclared: ConditionCheck = ({ spec, state }, { getRuleFailure }) => {
  const found = getRuleFailure('PrimaryAsDeclared');
  // Report the switchover first: CLI commands stop waiting when they see `PrimaryDiverged`, which
  // this switchover may be about to resolve.
  if (state.change?.kind === 'switchover' && found?.reason !== 'SwitchoverUnderWay') {
    return createFailedResult(
      'SwitchoverUnderWay',
      `a switchover from ${state.change.from} is in progress`,
    );
  }
  if (found !== null) return found;
  return state.primary === spec.primary
    ? createPassedResult('the current primary is the declared primary')
    : createFailedResult(
        'SwitchoverPending',
        `the switchover to ${spec.primary} has not started yet`,
      );
};
