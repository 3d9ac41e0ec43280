/** Decides when a higher durability takes effect. */
import { getActiveDurability } from '../replication/durability';
import { type ClusterView } from '../../model/situation';
import { type SyncReplicationSpec } from '../../model/spec/spec';
import { type SyncReplicationState } from '../../model/state';
import { listRemainingStandbys } from '../../swarm/servers/substitutes';
import { isAnyUpdatePending } from './removal';
import { pluralize } from '../../base/plural';

/** Returns what the declared durability is waiting for, or null if it can take effect. */
export function findDurabilityBlocker(
  { number }: SyncReplicationSpec,
  view: ClusterView,
  { guaranteed }: SyncReplicationState = view.state.sync,
): string | null {
  // Afterwards, the restart of a standby would block commits, and would wait for a user.
  const hasSpare = listRemainingStandbys(view).length > number;
  if (!hasSpare && isAnyUpdatePending(view)) return 'the servers have been updated';
  return (guaranteed?.number ?? 0) < number
    ? `${number} ${pluralize(number, 'standby has', 'standbys have')} caught up`
    : null;
}

/** The durability to record together with `sync`. */
export function chooseDurability(
  view: ClusterView,
  sync: SyncReplicationState,
): SyncReplicationSpec | null {
  const declared = view.situation.record.spec.replication.synchronous;
  const active = getActiveDurability(declared, { ...view.state, sync });
  if (declared === null || declared === active) return active;
  return findDurabilityBlocker(declared, view, sync) === null ? declared : active;
}
