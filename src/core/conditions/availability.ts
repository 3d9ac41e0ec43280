/** Conditions on the primary and on replication. */
import { describeSet } from '../replication/sync';
import { isFollowing } from '../servers/following';
import { isShared } from '../shared-storage/shared-storage';
import { unlistedPrimary, type ServerView } from '../situation';
import { WORKER_STALLED } from '../workers';
import { DATA_SPACE, NO_PRIMARY } from './evidence';
import {
  failed,
  met,
  notConfigured,
  unknown,
  type Check,
  type CheckContext,
  type Verdict,
} from './verdict';

export const ready: Check = (view, context) => {
  const { change } = view.state;
  if (change?.phase === 'electing') {
    return failed('Electing', `a failover from ${change.from} is in progress`);
  }
  const primary = view.primary ?? unlistedPrimary(view);
  if (primary?.asPrimary == null) return failed('PrimaryUnknown', NO_PRIMARY.message);
  return writeObstacle(primary, context) ?? met('the primary accepts writes');
};

/** Explains why a running primary cannot commit, or returns null if it can. */
function writeObstacle({ name, report }: ServerView, { objection }: CheckContext): Verdict | null {
  if (objection('Synchronous')?.reason === 'SyncStandbyMissing') {
    return failed('WritesBlocked', `commits on ${name} are waiting for a synchronous standby`);
  }
  if (report?.dataVolume?.stage === 'full') {
    return failed('WritesBlocked', `${name} is read-only because its data volume is full`);
  }
  const worker = report?.workers?.find((each) => each.name === DATA_SPACE.worker);
  return worker?.failure?.reason === WORKER_STALLED
    ? failed('WritesBlocked', `the data volume of ${name} is not responding`)
    : null;
}

export const serversReady: Check = (view) => {
  const standbys = view.servers.filter((server) => server !== view.primary);
  if (standbys.length === 0) return notConfigured('the cluster has no standby');
  const detached = standbys.find((server) => !isFollowing(server, view));
  if (detached !== undefined) {
    return failed('StandbyNotStreaming', `${detached.name} is not replicating from the primary`);
  }
  return met(
    isShared(view)
      ? 'every standby is ready to take over'
      : 'every standby is replicating as declared',
  );
};

export const synchronous: Check = ({ spec, state, primary }) => {
  if (spec.replication.synchronous === null) return notConfigured('replication is asynchronous');
  if (primary?.asPrimary == null) return NO_PRIMARY;
  const { guaranteed } = state.sync;
  const streaming = primary.asPrimary.standbys.filter(
    (each) => each.state === 'streaming' && guaranteed?.names.includes(each.server) === true,
  );
  return streaming.length < spec.replication.synchronous.number
    ? unknown('EvidenceMissing', `${primary.name} has not confirmed its synchronous standbys`)
    : met(`every acknowledged commit is on ${describeSet(guaranteed)}`);
};

export const primaryAsDeclared: Check = ({ spec, state }, { objection }) => {
  const found = objection('PrimaryAsDeclared');
  // Report the switchover first: CLI commands stop waiting when they see `PrimaryDiverged`, which
  // this switchover may be about to resolve.
  if (state.change?.kind === 'switchover' && found?.reason !== 'SwitchoverUnderWay') {
    return failed('SwitchoverUnderWay', `a switchover from ${state.change.from} is in progress`);
  }
  if (found !== null) return found;
  return state.primary === spec.primary
    ? met('the current primary is the declared primary')
    : failed('SwitchoverPending', `the switchover to ${spec.primary} has not started yet`);
};
