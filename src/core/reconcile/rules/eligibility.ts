/**
 * Rules that store failover eligibility data in the state record. This lets the next operator
 * leader reject a lagging standby even if it never hears from the primary. The rules record no
 * events, to avoid displacing more important ones from the history.
 */
import { findPrimaryPositionToStore } from '../../availability/failover/primary-position';
import { type PrimaryPosition } from '../../model/state';
import { findSynchronizedSlotsToStore } from '../../availability/replication/subscribers';
import { type ClusterView } from '../../model/situation';
import { rule, type Rule } from './rule';

/**
 * Whether failover eligibility data may be stored now. This is also allowed in the first phase of a
 * switchover, when the primary still accepts writes.
 */
const canStore = ({ state: { paused, change } }: ClusterView): boolean =>
  paused === null && (change === null || change.phase === 'checkpointing');

export const failoverEligibilityRules: readonly Rule[] = [
  rule<Omit<PrimaryPosition, 'term'>>({
    id: 'primary-position-store',
    about:
      "Stores the primary's WAL position, at most every 30 seconds, while a standby's lag is unknown or exceeds `failover.maxLag`. With synchronous replication, also stores the positions that the standbys have confirmed.",
    when: (view) => (canStore(view) ? findPrimaryPositionToStore(view) : null),
    because: ({ confirmed }) =>
      confirmed === undefined
        ? "a standby's lag is unknown or exceeds failover.maxLag"
        : 'the standbys have confirmed more WAL',
    update: (position, { state, situation }) => ({
      next: { ...state, primaryPosition: { term: state.term, ...position, at: situation.now } },
      summary: `store the primary's WAL position ${position.lsn}`,
      message: null,
    }),
  }),
  // Null means that there are no failover slots.
  rule<{ slots: readonly string[] | null }>({
    id: 'subscriber-standbys-store',
    about:
      'Records the standbys in `synchronized_standby_slots`. A removal is recorded before the setting changes, and an addition is recorded afterwards.',
    when: (view) => (canStore(view) ? findSynchronizedSlotsToStore(view) : null),
    because: () => 'the list of standbys in synchronized_standby_slots has changed',
    update: ({ slots }, { state }) => ({
      next: { ...state, subscribersAwait: slots && { term: state.term, slots } },
      summary: `record the value of synchronized_standby_slots (${(slots ?? []).join(', ') || 'none'})`,
      message: null,
    }),
  }),
];
