/** Records unexpected PostgreSQL exits as events. Repeated events are merged. */
import { type PostgresInterruption } from '../../model/protocol';
import { MAX_STORED_EVENTS, type ClusterEvent, type ClusterState } from '../../model/state';

/** Identical interruptions within this interval are merged into one event. */
const MERGE_WINDOW_MS = 60 * 60_000;

/**
 * Adds PostgreSQL interruptions to the event history. `base` provides the fields that the events
 * have in common.
 */
export function recordInterruptions(
  state: ClusterState,
  server: string,
  found: readonly PostgresInterruption[],
  base: Omit<ClusterEvent, 'term' | 'message'>,
): ClusterState {
  const id = found.at(-1)?.id;
  if (id === undefined) return state;
  const messages = found.map(({ message }) => `PostgreSQL on ${server} ${message}`);
  const events = messages.reduce((all, message) => appendOrMerge(all, message), state.events);
  return {
    ...state,
    interruptions: { ...state.interruptions, [server]: id },
    events: events.slice(-MAX_STORED_EVENTS),
  };

  function appendOrMerge(all: readonly ClusterEvent[], message: string): readonly ClusterEvent[] {
    const last = all.at(-1);
    const event = { ...base, term: state.term, message };
    const repeated = last === undefined ? null : repetition(last, event);
    return repeated === null ? [...all, event] : [...all.slice(0, -1), repeated];
  }
}

const REPEAT_SUFFIX = / \((\d+) times since (\S+)\)$/;

/** Merges two events into one with a count; returns null if `next` does not repeat `last`. */
function repetition(last: ClusterEvent, next: ClusterEvent): ClusterEvent | null {
  const [, times = '1', sinceAt = last.at] = REPEAT_SUFFIX.exec(last.message) ?? [];
  const isSame =
    last.rule === next.rule && last.message.replace(REPEAT_SUFFIX, '') === next.message;
  if (!isSame || Date.parse(next.at) - Date.parse(last.at) > MERGE_WINDOW_MS) return null;
  return { ...next, message: `${next.message} (${Number(times) + 1} times since ${sinceAt})` };
}
