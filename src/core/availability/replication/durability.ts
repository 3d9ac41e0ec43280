/**
 * Determines the durability that is in force. A lower one applies at once. A higher one applies when
 * the operator has recorded it, so that commits never wait for a clone.
 */
import { type SyncReplicationSpec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';

/** Returns `declared` itself if it is in force. A new cluster has it from its first commit. */
export function getActiveDurability(
  declared: SyncReplicationSpec | null,
  { durability: before, sync }: Pick<ClusterState, 'durability' | 'sync'>,
): SyncReplicationSpec | null {
  if (declared === null || before === undefined) return declared;
  if (before === null && sync.guaranteed === null) return null;
  if (declared.durability === 'preferred') return declared;
  if (before?.durability !== 'required') return { ...declared, durability: 'preferred' };
  return before.number < declared.number ? { ...declared, number: before.number } : declared;
}
