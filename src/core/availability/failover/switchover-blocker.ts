/** The preconditions of a switchover. */
import { evaluateFailoverCandidates } from './candidates';
import { describeSplitBrainRisk } from './forced-promotion';
import {
  delayedStandbyPromotionHint,
  describeDelayedStandbyRestriction,
} from '../../model/delayed-standby';
import { bytesBehind, positionAt } from '../../postgres/position';
import {
  type PrimaryReport,
  type StandbyReport,
  type StreamingStandby,
} from '../../model/protocol';
import {
  usesSharedStorage,
  findSharedStorageTakeoverBlocker,
  buildSlowCopyWarning,
} from '../../swarm/storage/shared-storage';
import { describeSilence, type ServerView, type ClusterView } from '../../model/situation';
import { describeUnconfirmedPeers } from './primary-failure';
import { describeDiskFault } from '../../swarm/servers/disk-health';
import { type Reason } from '../../base/reasons';

/**
 * Explains why a switchover to `target` is not currently possible, or returns null if it is
 * possible.
 */
export function findSwitchoverBlocker(
  view: ClusterView,
  target: ServerView,
): SwitchoverBlocker | null {
  const { primary, state } = view;
  const limit = view.spec.switchover.lagBytesMax;
  if (primary === null) return { reason: 'NoPrimary', because: 'the cluster has no primary yet' };
  if (primary.asPrimary === null) {
    return { reason: 'PrimaryUnknown', because: describeUnavailablePrimary(view, primary, target) };
  }
  const late = describeDelayedStandbyRestriction(target.spec);
  if (late !== null) {
    const because = `${target.name} cannot be promoted: ${late}; ${delayedStandbyPromotionHint(target.spec)}`;
    return { reason: 'TargetLate', because };
  }
  if (state.fenced.includes(target.name)) {
    const because = `${target.name} was fenced with \`pgswarm fence\``;
    return { reason: 'TargetFenced', because };
  }
  if (state.storageMove?.server === target.name) {
    return { reason: 'TargetNotStandby', because: `${target.name} is moving to new storage` };
  }
  if (target.report === null) {
    return { reason: 'TargetUnknown', because: describeSilence(target) };
  }
  if (usesSharedStorage(view)) return obstacleOnSharedStorage(view, target);
  if (target.asStandby === null) {
    const because = `${target.name} is not running as a standby (state: ${target.report.postgres.state})`;
    return { reason: 'TargetNotStandby', because };
  }
  if (target.asStandby.systemIdentifier !== state.systemIdentifier) {
    const because = `${target.name} contains a different database cluster (system identifier ${target.asStandby.systemIdentifier})`;
    return { reason: 'TargetForeign', because };
  }
  const stream = primary.asPrimary.standbys.find(({ server }) => server === target.name);
  if (stream?.state !== 'streaming') {
    return { reason: 'TargetNotStreaming', because: whyNotStreaming(target, primary, stream) };
  }
  return (
    diskObstacle(target) ??
    transientObstacle(target) ??
    lagObstacle(primary.asPrimary, target.asStandby, { limit, name: target.name })
  );
}

/**
 * Explains why `target` cannot be promoted while the primary is unavailable, and suggests a
 * `pgswarm promote` option if one would help.
 */
function describeUnavailablePrimary(
  view: ClusterView,
  primary: ServerView,
  target: ServerView,
): string {
  const { request, cluster } = view.state;
  const rejection = evaluateFailoverCandidates(view).rejected.find(
    ({ server }) => server === target.name,
  );
  if (request?.primaryIsDead === true && rejection !== undefined) {
    const forced = {
      ...view,
      state: { ...view.state, request: { ...request, acceptsLoss: true } },
    };
    const hint =
      evaluateFailoverCandidates(forced).eligible.length === 0
        ? ''
        : `. To accept possible data loss, run: pgswarm promote ${cluster} ${target.name} --primary-is-dead --accept-data-loss`;
    return `${target.name} cannot be promoted safely: ${rejection.because}${hint}`;
  }
  const missing = describeUnconfirmedPeers(view);
  return missing === null
    ? `the primary ${primary.name} is not responding or not accepting writes, so a switchover could lose unreplicated commits`
    : describeSplitBrainRisk(view, missing);
}

function obstacleOnSharedStorage(view: ClusterView, target: ServerView): SwitchoverBlocker | null {
  const because = findSharedStorageTakeoverBlocker(target, view);
  if (because !== null) return { reason: 'TargetNotReady', because };
  const copyObstacle = buildSlowCopyWarning(target);
  if (copyObstacle !== null) return { reason: 'CopyTooLong', because: copyObstacle };
  return diskObstacle(target) ?? transientObstacle(target);
}

function diskObstacle(target: ServerView): SwitchoverBlocker | null {
  const because = describeDiskFault(target);
  return because === null ? null : { reason: 'TargetDiskFault', because };
}

function whyNotStreaming(
  { name, report }: ServerView,
  primary: ServerView,
  stream: StreamingStandby | undefined,
): string {
  if (stream !== undefined) {
    return `${name} is not streaming from ${primary.name} (replication state: ${stream.state})`;
  }
  return report?.follows === undefined
    ? `${name} is not streaming from ${primary.name}`
    : `${name} is streaming from ${report.follows} and must reconnect to ${primary.name} first`;
}

/** Checks for temporary states that prevent the target from being promoted. */
function transientObstacle({ name, report, asStandby }: ServerView): SwitchoverBlocker | null {
  if (report?.isLeaving === true) {
    return { reason: 'TargetLeaving', because: `the container for ${name} is shutting down` };
  }
  if (asStandby?.heldBy !== undefined) {
    return {
      reason: 'ReplayHeld',
      because: `WAL replay on ${name} is blocked: ${asStandby.heldBy}`,
    };
  }
  return null;
}

/**
 * Measures a standby's replay lag. The primary's row in `pg_stat_replication` was sampled together
 * with its LSN, whereas the standby's own report may be much older. That report is used only if it
 * is further ahead on the primary's timeline. The lag is infinite if it is unknown.
 */
export function measureReplayLag(
  primary: PrimaryReport,
  name: string,
  standby: StandbyReport,
): { readonly bytes: number; readonly delayMs: number | null } {
  const row = primary.standbys.find(({ server }) => server === name);
  const lags = [
    positionAt(standby, standby.replayedLsn),
    row?.replayedLsn == null ? null : positionAt(primary, row.replayedLsn),
  ].map((replayed) => bytesBehind(replayed, primary, { diverged: Infinity, unknown: Infinity }));
  return { bytes: Math.min(...lags), delayMs: row?.replayDelayMs ?? null };
}

function lagObstacle(
  primary: PrimaryReport,
  standby: StandbyReport,
  { limit, name }: { readonly limit: number; readonly name: string },
): SwitchoverBlocker | null {
  const lag = measureReplayLag(primary, name, standby).bytes;
  if (lag === Infinity) {
    return { reason: 'TargetLagging', because: `${name} has not reached the primary's timeline` };
  }
  if (lag > limit) {
    const because = `${name} is ${lag} bytes behind, which exceeds switchover.maxLag (${limit} bytes)`;
    return { reason: 'TargetLagging', because };
  }
  return null;
}

export interface SwitchoverBlocker {
  readonly reason: Reason;
  readonly because: string;
}
