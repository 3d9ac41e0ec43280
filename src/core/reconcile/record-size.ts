/**
 * Keeps the state record within Swarm's size limit, because a record that cannot be written would
 * block backups and role changes. The limit is enforced on every write, even if the stored record
 * is already too large.
 */
import { type ClusterEvent, type ClusterState } from '../model/state';
import { truncate } from '../base/truncate';

/**
 * The target size of the state record, which is half of the store's size limit. This leaves
 * headroom for earlier pgswarm versions, which do not truncate the record.
 */
const TARGET_BYTES = 400_000;
/**
 * The space reserved for recent events, even if the other fields already exceed the target size.
 */
const EVENTS_MIN_BYTES = 50_000;
/**
 * These fields are copied from the spec and must not be truncated. Their size is already bounded by
 * the size limit of the spec record.
 */
const VERBATIM: readonly string[] = [
  '.backup.begun.order.spec',
  '.scratchRestore.begun.order.query',
];

/**
 * Truncates long strings and drops old events. Decisions are not affected, because names, IDs and
 * LSNs are far too short to be truncated.
 */
export function truncateStateRecord(state: ClusterState): ClusterState {
  const truncated = truncateStrings(state, '') as ClusterState;
  if (jsonByteLength(truncated) <= TARGET_BYTES) return truncated;
  const fields = { ...truncated, events: [] };
  const kept = jsonByteLength(fields) <= TARGET_BYTES ? fields : withoutSpecCopy(fields);
  const eventBytes = Math.max(EVENTS_MIN_BYTES, TARGET_BYTES - jsonByteLength(kept));
  return { ...kept, events: newestWithin(truncated.events, eventBytes) };
}

function truncateStrings(value: unknown, path: string): unknown {
  if (VERBATIM.includes(path)) return value;
  if (typeof value === 'string') return truncate(value);
  if (Array.isArray(value)) return value.map((item) => truncateStrings(item, path));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, truncateStrings(item, `${path}.${key}`)]),
  );
}

/**
 * Removes `backup.begun.order.spec`, the copy of the cluster file that would be stored with the
 * running backup. This is safe because the copy is purely informational.
 */
function withoutSpecCopy(state: ClusterState): ClusterState {
  const { backup } = state;
  if (backup?.begun == null) return state;
  const { spec: _, ...order } = backup.begun.order;
  return { ...state, backup: { ...backup, begun: { ...backup.begun, order } } };
}

function newestWithin(events: readonly ClusterEvent[], maxBytes: number): readonly ClusterEvent[] {
  let bytes = 0;
  const lastDropped = events.findLastIndex((event) => {
    bytes += jsonByteLength(event) + ','.length;
    return bytes > maxBytes;
  });
  return events.slice(lastDropped + 1);
}

const jsonByteLength = (value: object): number =>
  new TextEncoder().encode(JSON.stringify(value)).length;
