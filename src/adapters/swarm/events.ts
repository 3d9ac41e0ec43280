/**
 * Watches Docker events, which serve only to trigger a new observation of the Swarm. Events are
 * lost while the connection is down, so the caller is told to refresh everything after each
 * reconnection.
 */
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { type Docker } from './docker';
import { ignoreAbortError } from '../abort';

export interface SwarmChangeEvent {
  /**
   * The type of the changed object: `service`, `node`, `network`, `secret` or `config`. The special
   * type `connection` is emitted after connecting, when any object may have changed.
   */
  readonly type: string;
  readonly name: string;
}

const RECONNECT_AFTER_MS = 1_000;
/** Swarm-scoped events, which only managers emit. Local container events are excluded. */
const FILTERS = { scope: ['swarm'], type: ['service', 'node', 'network', 'secret', 'config'] };

/** Calls `changed` for each event. Returns a function that stops watching. */
export function watchSwarmEvents(
  docker: Docker,
  changed: (what: SwarmChangeEvent) => void,
): () => void {
  const stop = new AbortController();
  void follow(docker, changed, stop.signal);
  return () => stop.abort();
}

async function follow(
  docker: Docker,
  changed: (what: SwarmChangeEvent) => void,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    try {
      const stream = await docker.stream('/events', { query: { filters: FILTERS }, signal });
      changed({ type: 'connection', name: docker.address });
      for await (const line of createInterface({ input: stream, signal })) {
        const what = parseEvent(line);
        if (what !== null) changed(what);
      }
    } catch {
      // Docker is restarting or Swarm has no leader. Other API calls will report the error.
    }
    await pause(RECONNECT_AFTER_MS, undefined, { signal }).catch(ignoreAbortError);
  }
}

interface DockerEvent {
  readonly Type?: string;
  readonly Actor?: { readonly Attributes?: { readonly name?: string } };
}

function parseEvent(line: string): SwarmChangeEvent | null {
  const event = JSON.parse(line) as DockerEvent;
  if (event.Type === undefined) return null;
  return { type: event.Type, name: event.Actor?.Attributes?.name ?? '' };
}
