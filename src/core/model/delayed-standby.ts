/**
 * Delayed standbys either replay only archived WAL or apply each commit after a configured delay.
 * They are not meant for failover, so they are never promoted automatically, used as synchronous
 * standbys, or asked to extend the primary's lease.
 */
import { formatDuration } from '../base/quantities';
import { type ServerView, type ClusterView } from './situation';
import { type ServerSpec } from './spec/spec';
import { type ClusterState } from './state';
import { listSyncSetMembers } from './sync-sets';

export const hasDelayedReplay = ({ delayed }: ServerSpec): boolean => delayed !== undefined;

/**
 * Returns a message fragment that explains why the server counts as a delayed standby, or null if
 * it is not delayed.
 */
export function describeDelayedStandbyRestriction({ delayed }: ServerSpec): string | null {
  if (delayed === undefined) return null;
  const { replication, applyDelayMs } = delayed;
  return [
    ...(replication === 'archive'
      ? ['the standby receives WAL only from the archive (replication: archive)']
      : []),
    ...(applyDelayMs > 0
      ? [`WAL replay is delayed by ${formatDuration(applyDelayMs)} (applyDelay)`]
      : []),
  ].join(', and ');
}

/** A hint on how to make a delayed standby eligible for promotion. */
export function delayedStandbyPromotionHint({ name, delayed }: ServerSpec): string {
  const fields = [
    ...(delayed?.replication === 'archive' ? ['`replication: archive`'] : []),
    ...(delayed?.hotStandby === false ? ['`hotStandby: false`'] : []),
    ...((delayed?.applyDelayMs ?? 0) > 0 ? ['`applyDelay`'] : []),
  ];
  return `to allow promotion, remove ${fields.join(' and ')} from ${name} in spec.servers and wait for the standby to catch up`;
}

/**
 * Whether the server replays archived WAL instead of streaming. A synchronous standby keeps
 * streaming until it has been removed from both `sync.wanted` and `sync.guaranteed`.
 */
export const usesLogShipping = ({ name, delayed }: ServerSpec, state: ClusterState): boolean =>
  delayed?.replication === 'archive' && !listSyncSetMembers(state).includes(name);

/** The time allowed for replaying archived WAL, in addition to the configured delay. */
const MAX_LOG_SHIPPING_LAG_MS = 60_000;

/**
 * Whether a delayed standby is running and is replaying archived WAL within the allowed time. The
 * operator leader measures how long the standby has been behind its target LSN (see
 * `reconcile/leader-memory/archive-replay-targets.ts`).
 */
export function isDelayedStandbyOnSchedule(
  { name, spec, asStandby, report }: ServerView,
  view: ClusterView,
): boolean {
  if (spec.delayed === undefined || asStandby === null) return false;
  if (report?.problem?.reason === 'TimelineDiverged') return false;
  const sinceMs = view.situation.observation.lateSinceMs[name] ?? view.nowMs;
  return view.nowMs - sinceMs <= spec.delayed.applyDelayMs + MAX_LOG_SHIPPING_LAG_MS;
}

/**
 * Formats the `state` field of a server's status. Scripts compare this JSON value, so its wording
 * must not change.
 */
export function describeStandbyMode({ delayed }: ServerSpec, isStreaming: boolean): string {
  const feed = isStreaming ? 'streaming' : 'from the archive';
  const delayMs = delayed?.applyDelayMs ?? 0;
  return delayMs === 0 ? feed : `${feed}, delayed by ${formatDuration(delayMs)} on purpose`;
}
