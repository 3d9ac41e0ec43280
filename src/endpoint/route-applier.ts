/** Applies the latest route to PgBouncer or HAProxy in the background, and retries on failure. */
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoreAbortError } from '../adapters/abort';
import { type Log } from '../adapters/log';
import { type EndpointRoute } from '../core/swarm/endpoint/route';
import { errorMessage } from '../core/base/errors';

export interface RouteApplierOptions {
  /** The name of the program, for log messages. */
  readonly name: string;
  readonly log: Log;
  readonly apply: (route: EndpointRoute) => Promise<void>;
  readonly onApplied: (route: EndpointRoute) => void;
  readonly isRunning: () => boolean;
}

const RETRY_MS = 100;
const RETRY_MAX_MS = 5000;

export class RouteApplier {
  readonly #options: RouteApplierOptions;
  #desired: EndpointRoute | null = null;
  #applied: EndpointRoute | null = null;
  #isApplying = false;
  #retryMs = RETRY_MS;
  /** Aborted when a new route arrives, so that the route does not wait for the retry delay. */
  #superseded = new AbortController();

  constructor(options: RouteApplierOptions) {
    this.#options = options;
  }

  /** The route that is in effect, or null if that is unknown. */
  get applied(): EndpointRoute | null {
    return this.#applied;
  }

  get isUpToDate(): boolean {
    return this.#applied === this.#desired;
  }

  send(route: EndpointRoute): void {
    this.#desired = route;
    this.#retryMs = RETRY_MS;
    this.#superseded.abort();
    this.#superseded = new AbortController();
    if (!this.#isApplying) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isApplying = true;
    while (this.#desired !== null && !this.isUpToDate && this.#options.isRunning()) {
      await this.#attempt(this.#desired, this.#superseded.signal);
    }
    this.#isApplying = false;
  }

  async #attempt(route: EndpointRoute, signal: AbortSignal): Promise<void> {
    const { name, log, apply, onApplied } = this.#options;
    try {
      await apply(route);
      this.#applied = route;
      onApplied(route);
    } catch (error) {
      // Part of the change may have been applied, so no route is known to be in effect.
      this.#applied = null;
      const retryMs = this.#retryMs;
      log.error(`Could not update the ${name} routing configuration; retrying`, {
        route: route.kind,
        error: errorMessage(error),
        retryMs,
      });
      if (signal.aborted) return;
      this.#retryMs = Math.min(retryMs * 2, RETRY_MAX_MS);
      await sleep(retryMs, undefined, { signal, ref: false }).catch(ignoreAbortError);
    }
  }
}
