/** Condition checks for the primary and for replication. */
import { describeSyncSet } from '../replication/sync';
import { isReplicatingAsDeclared } from '../servers/following';
import { usesSharedStorage } from '../shared-storage/shared-storage';
import { findPrimaryMissingFromSpec, type ServerView } from '../situation';
import { WORKER_STALLED_CODE } from '../workers';
import { DATA_VOLUME_SPACE_MEASUREMENT, NO_PRIMARY_VERDICT } from './evidence';
import {
  failedVerdict,
  passedVerdict,
  notConfiguredVerdict,
  unknownVerdict,
  type ConditionCheck,
  type ConditionCheckContext,
  type Verdict,
} from './verdict';

export const checkReady: ConditionCheck = (view, context) => {
  const { change } = view.state;
  if (change?.phase === 'electing') {
    return failedVerdict('Electing', `a failover from ${change.from} is in progress`);
  }
  const primary = view.primary ?? findPrimaryMissingFromSpec(view);
  if (primary?.asPrimary == null) {
    return failedVerdict('PrimaryUnknown', NO_PRIMARY_VERDICT.message);
  }
  return writeObstacle(primary, context) ?? passedVerdict('the primary is accepting writes');
};

/** Explains why a running primary cannot commit, or returns null if it can. */
function writeObstacle(
  { name, report }: ServerView,
  { objection }: ConditionCheckContext,
): Verdict | null {
  if (objection('Synchronous')?.reason === 'SyncStandbyMissing') {
    return failedVerdict(
      'WritesBlocked',
      `commits on ${name} are waiting for a synchronous standby`,
    );
  }
  if (report?.dataVolume?.stage === 'full') {
    return failedVerdict('WritesBlocked', `${name} is read-only because its data volume is full`);
  }
  const worker = report?.workers?.find(
    (each) => each.name === DATA_VOLUME_SPACE_MEASUREMENT.worker,
  );
  return worker?.failure?.reason === WORKER_STALLED_CODE
    ? failedVerdict('WritesBlocked', `the data volume on ${name} is not responding`)
    : null;
}

export const checkServersReady: ConditionCheck = (view) => {
  const standbys = view.servers.filter((server) => server !== view.primary);
  if (standbys.length === 0) return notConfiguredVerdict('the cluster has no standby');
  const detached = standbys.find((server) => !isReplicatingAsDeclared(server, view));
  if (detached !== undefined) {
    return failedVerdict(
      'StandbyNotStreaming',
      `${detached.name} is not replicating from the primary`,
    );
  }
  return passedVerdict(
    usesSharedStorage(view)
      ? 'every standby is ready to take over'
      : 'all standbys are replicating as configured',
  );
};

export const checkSynchronousReplication: ConditionCheck = ({ spec, state, primary }) => {
  if (spec.replication.synchronous === null) {
    return notConfiguredVerdict('replication is asynchronous');
  }
  if (primary?.asPrimary == null) return NO_PRIMARY_VERDICT;
  const { guaranteed } = state.sync;
  const streaming = primary.asPrimary.standbys.filter(
    (each) => each.state === 'streaming' && guaranteed?.names.includes(each.server) === true,
  );
  return streaming.length < spec.replication.synchronous.number
    ? unknownVerdict(
        'EvidenceMissing',
        `${primary.name} has not confirmed that enough synchronous standbys are streaming`,
      )
    : passedVerdict(`every acknowledged commit is replicated to ${describeSyncSet(guaranteed)}`);
};

export const checkPrimaryAsDeclared: ConditionCheck = ({ spec, state }, { objection }) => {
  const found = objection('PrimaryAsDeclared');
  // Report the switchover first: CLI commands stop waiting when they see `PrimaryDiverged`, which
  // this switchover may be about to resolve.
  if (state.change?.kind === 'switchover' && found?.reason !== 'SwitchoverUnderWay') {
    return failedVerdict(
      'SwitchoverUnderWay',
      `a switchover from ${state.change.from} is in progress`,
    );
  }
  if (found !== null) return found;
  return state.primary === spec.primary
    ? passedVerdict('the current primary is the declared primary')
    : failedVerdict('SwitchoverPending', `the switchover to ${spec.primary} has not started yet`);
};
