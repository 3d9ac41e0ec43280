/** Decides which WAL to keep before an outdated data directory on shared storage is deleted. */
import { findForkPoint, type ForkPoint, type TimelineLineage } from '../replication/timelines';

export type WalToKeep =
  { readonly kind: 'none' | 'all' } | { readonly kind: 'after-fork'; readonly fork: ForkPoint };

export function chooseWalToKeep(
  outdated: TimelineLineage & { readonly standbySignal: boolean },
  current: TimelineLineage,
): WalToKeep {
  // A copy that was never promoted has no commits of its own.
  if (outdated.standbySignal) return { kind: 'none' };
  const fork = findForkPoint(outdated, current);
  // If the current copy has not completed its promotion, no history file records where it ends.
  return typeof fork === 'string' ? { kind: 'all' } : { kind: 'after-fork', fork };
}
