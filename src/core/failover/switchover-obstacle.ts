/** The preconditions of a switchover. */
import { inDoubt } from './rule-out';
import { wayToTakeOver, whyDelayed } from '../replication/delayed';
import { lagBytes } from '../postgres/lsn';
import {
  PROTOCOL_OF_HANDOVER,
  type PrimaryReport,
  type StandbyReport,
  type StreamingStandby,
} from '../protocol';
import { isShared, whyNotReady, whyTooLong } from '../shared-storage/shared-storage';
import { type ServerView, type View } from '../situation';
import { doubtedBy } from './primary-failure';

/** Why `target` cannot become primary by a switchover now; null when it can. */
export function switchoverObstacle(view: View, target: ServerView): Obstacle | null {
  const { primary, state } = view;
  const limit = view.spec.switchover.lagBytesMax;
  if (primary === null) return { reason: 'NoPrimary', because: 'the cluster has no primary yet' };
  if (primary.asPrimary === null) {
    const missing = doubtedBy(view);
    const because =
      missing === null
        ? `the primary ${primary.name} is not responding or not accepting writes; changing the primary now could lose unreplicated commits`
        : inDoubt(view, missing);
    return { reason: 'PrimaryUnknown', because };
  }
  const late = whyDelayed(target.spec);
  if (late !== null) {
    const because = `${target.name} cannot be promoted: ${late}; ${wayToTakeOver(target.spec)}`;
    return { reason: 'TargetLate', because };
  }
  if (state.fenced.includes(target.name)) {
    const because = `${target.name} is fenced by \`pgswarm fence\``;
    return { reason: 'TargetFenced', because };
  }
  if (target.report === null) {
    return { reason: 'TargetUnknown', because: `${target.name} is not responding` };
  }
  if (isShared(view)) return obstacleOnSharedStorage(view, target);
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
    momentaryObstacle(view, target) ??
    lagObstacle(primary.asPrimary, target.asStandby, { limit, name: target.name })
  );
}

function obstacleOnSharedStorage(view: View, target: ServerView): Obstacle | null {
  const because = whyNotReady(target, view);
  if (because !== null) return { reason: 'TargetNotReady', because };
  const isLong = whyTooLong(target);
  if (isLong !== null) return { reason: 'CopyTooLong', because: isLong };
  return momentaryObstacle(view, target);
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

/** Temporary states in which the target could not carry out a promotion. */
function momentaryObstacle(
  { state }: View,
  { name, report, asStandby }: ServerView,
): Obstacle | null {
  if (report?.isLeaving === true) {
    return { reason: 'TargetLeaving', because: `the container of ${name} is shutting down` };
  }
  if (asStandby?.heldBy !== undefined) {
    return {
      reason: 'ReplayHeld',
      because: `WAL replay on ${name} is blocked: ${asStandby.heldBy}`,
    };
  }
  const isBound = state.contract !== null && (report?.protocol ?? 1) < PROTOCOL_OF_HANDOVER;
  const promiseLeftMs = isBound ? (report?.promiseLeftMs ?? null) : null;
  if (promiseLeftMs === null) return null;
  const because = `${name} cannot be promoted for another ${(promiseLeftMs / 1000).toFixed(1)} s because it recently started or extended the primary's lease`;
  return { reason: 'TargetPromised', because };
}

function lagObstacle(
  { lsn }: PrimaryReport,
  { replayedLsn }: StandbyReport,
  { limit, name }: { readonly limit: number; readonly name: string },
): Obstacle | null {
  const lag = lagBytes(lsn, replayedLsn);
  if (lag > limit) {
    const because = `${name} is ${lag} bytes behind, which exceeds switchover.maxLag (${limit} bytes)`;
    return { reason: 'TargetLagging', because };
  }
  return null;
}

export interface Obstacle {
  readonly reason: string;
  readonly because: string;
}
