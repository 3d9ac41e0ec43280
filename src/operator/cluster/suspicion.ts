/**
 * A primary that has hung up may have died: its node tells Swarm, but Swarm tells nobody. So it is
 * asked about its container again and again, until the primary is heard again or the lease has answered the question.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Clock } from '../../core/ports';
import { ignoreAbort } from '../../adapters/abort';

const LASTS_MS = 6_000;
/** In many small steps first: nobody can write until the answer has changed. */
const POLL_MS = 20;
const POLL_GROWTH = 1.1;
/** What Swarm says is looked at as a whole then, and decided on: there is nothing to hurry any more. */
const KNOWN_MS = 500;

export interface SuspicionPorts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** When the server was last heard; null: never. */
  readonly heardAtMs: (server: string) => number | null;
  readonly isPrimary: (server: string) => boolean;
  /** Whether its container has ended, by Swarm's word. */
  readonly hasEnded: (server: string) => Promise<boolean>;
  /** It has. */
  readonly onEnded: () => void;
}

export class Suspicion {
  readonly #ports: SuspicionPorts;
  #run = new AbortController();

  constructor(ports: SuspicionPorts) {
    this.#ports = ports;
  }

  begin(server: string): void {
    this.end();
    this.#run = new AbortController();
    void this.#ask(server, this.#run.signal);
  }

  end(): void {
    this.#run.abort();
  }

  async #ask(server: string, signal: AbortSignal): Promise<void> {
    const { clock, heardAtMs, isPrimary, hasEnded, onEnded } = this.#ports;
    const sinceMs = clock.monotonicMs();
    const isOpen = (): boolean =>
      !signal.aborted &&
      clock.monotonicMs() <= sinceMs + LASTS_MS &&
      isPrimary(server) &&
      (heardAtMs(server) ?? 0) <= sinceMs;
    for (let pollMs = POLL_MS; isOpen(); pollMs *= POLL_GROWTH) {
      // Without an answer nothing is known.
      const isEnded = await hasEnded(server).catch(() => false);
      if (isEnded && isOpen()) onEnded();
      await sleep(isEnded ? KNOWN_MS : pollMs, undefined, { signal }).catch(ignoreAbort);
    }
  }
}
