/**
 * A switchover empties unlogged tables, and abandons the logical slots that its target has no copy
 * of. The operator therefore starts no routine switchover from a primary that has either.
 */
import { formatNameList, MAX_LISTED_NAMES } from '../../postgres/contents';
import { listSlotsMissingOn } from '../replication/subscribers';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { type ClusterView, type ServerView } from '../../model/situation';
import { promotableStandbys } from './rollout';

/**
 * Describes what a switchover to `target` would lose, or returns null if it is known to lose nothing.
 * An empty unlogged table counts, because it can receive rows until the primary stops.
 */
export function describeSwitchoverLoss(view: ClusterView, target: ServerView): string | null {
  if (usesSharedStorage(view)) return null;
  const unlogged = view.primary?.lastReport?.contents?.unlogged;
  if (unlogged === undefined) {
    return `${view.state.primary ?? ''} has not reported whether it has unlogged tables`;
  }
  const slots = listSlotsMissingOn(view, target);
  const listed = { count: slots.length, names: slots.slice(0, MAX_LISTED_NAMES) };
  const losses = [
    ...(unlogged.count === 0 ? [] : [`empty unlogged tables (${formatNameList(unlogged)})`]),
    ...(slots.length === 0 ? [] : [`abandon logical slots (${formatNameList(listed)})`]),
  ];
  return losses.length === 0 ? null : `a switchover would ${losses.join(' and ')}`;
}

/** Explains why an update must restart the primary in place, or returns null if it may switch over. */
export function findInPlaceReason(view: ClusterView): string | null {
  const losses = promotableStandbys(view).map((each) => describeSwitchoverLoss(view, each));
  return losses.includes(null) ? null : (losses[0] ?? 'no standby can take over');
}
