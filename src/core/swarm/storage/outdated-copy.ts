/** Decides which WAL to keep before an outdated data directory on shared storage is deleted. */
import { findForkPoint, type ForkPoint, type TimelineHistory } from '../../postgres/timelines';

export type WalPreservationPlan =
  { readonly kind: 'none' | 'all' } | { readonly kind: 'after-fork'; readonly fork: ForkPoint };

export function planWalPreservation(
  outdated: TimelineHistory & { readonly standbySignal: boolean },
  current: TimelineHistory,
): WalPreservationPlan {
  // A data directory that was never promoted has no commits of its own, so none of its WAL needs to
  // be kept.
  if (outdated.standbySignal) return { kind: 'none' };
  const fork = findForkPoint(outdated, current);
  // Keep all WAL if the fork point is unknown. No history file records it until the current data
  // directory has been promoted.
  return typeof fork === 'string' ? { kind: 'all' } : { kind: 'after-fork', fork };
}
