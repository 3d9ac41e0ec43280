/**
 * Keeps the state record within Swarm's size limit. A record that cannot be written blocks backups
 * and role changes, so every write passes through here, including that of an already large record.
 */
import { type ClusterEvent, type ClusterState } from './state';
import { truncate } from './truncate';

/** Half of the store's limit. The rest is left for earlier versions, which do not truncate. */
const TARGET_BYTES = 400_000;
/** These events are kept even if the other fields exceed the target. */
const EVENTS_MIN_BYTES = 50_000;
/** Fields copied from the spec must not be altered. The limit on the spec record bounds them. */
const VERBATIM: readonly string[] = ['.backup.begun.order.spec', '.rehearsal.begun.order.query'];

/** Names, ids and LSNs are far too short to be truncated, so no decision is affected. */
export function truncateToSizeLimit(state: ClusterState): ClusterState {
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

/** The spec is stored with a backup for information only. */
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
