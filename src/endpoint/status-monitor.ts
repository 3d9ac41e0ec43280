/** Measures the endpoint's program periodically, and builds the status that the servers receive. */
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoreAbortError } from '../adapters/abort';
import { type Log } from '../adapters/log';
import { ENDPOINT_GRACE_MS } from '../core/swarm/endpoint/status';
import { type EndpointLoad, type EndpointStatus } from '../core/model/types/endpoint';
import { errorMessage } from '../core/base/errors';
import { type EndpointProgram } from './program';
import { alignDelay } from '../adapters/align-delay';

type MonitoredProgram = Pick<
  EndpointProgram,
  'name' | 'measure' | 'measureEveryMs' | 'appliedRoute' | 'loginProblem'
>;

export class StatusMonitor {
  readonly #program: MonitoredProgram;
  readonly #log: Log;
  #load: EndpointLoad | null = null;
  #measuredAtMs = performance.now();
  #openAtMs = performance.now();
  #failure: string | null = null;
  #isWaitLogged = false;
  #isWaitFromPause = false;

  constructor(program: MonitoredProgram, log: Log) {
    this.#program = program;
    this.#log = log;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.measure();
      await sleep(alignDelay(this.#program.measureEveryMs), undefined, { signal }).catch(
        ignoreAbortError,
      );
    }
  }

  async measure(): Promise<void> {
    const { name, appliedRoute: routeBefore } = this.#program;
    try {
      this.#load = await this.#program.measure();
      this.#measuredAtMs = performance.now();
      if (this.#program.appliedRoute?.kind === 'open') this.#openAtMs = this.#measuredAtMs;
      this.#failure = null;
      const isWaiting = (this.#load.waitedMs ?? 0) >= ENDPOINT_GRACE_MS;
      if (isWaiting && !this.#isWaitLogged) {
        this.#log.warn('Clients are waiting for a server connection', { ...this.#load });
      }
      this.#isWaitLogged = isWaiting;
      this.#isWaitFromPause = isWaiting && routeBefore?.kind !== 'open';
    } catch (thrown) {
      const error = errorMessage(thrown);
      if (error !== this.#failure) this.#log.error(`Could not query ${name}; retrying`, { error });
      this.#failure = error;
    }
  }

  get isUnresponsive(): boolean {
    return performance.now() - this.#measuredAtMs > ENDPOINT_GRACE_MS;
  }

  status(): Omit<EndpointStatus, 'kind' | 'node'> {
    const { name, appliedRoute: route, loginProblem = null } = this.#program;
    const servers = route?.kind === 'open' ? route.to.map(({ server }) => server) : [];
    const nowMs = performance.now();
    if (this.isUnresponsive) return { servers, problem: `${name} is not responding` };
    // After a pause, the old measurement would suggest that the pool is too small.
    const isOutdated = this.#isWaitFromPause && route?.kind === 'open';
    const load = this.#load === null || isOutdated ? {} : { load: this.#load };
    if (servers.length > 0 && loginProblem !== null) {
      return { servers, problem: loginProblem, ...load };
    }
    if (route?.kind === 'open' || nowMs - this.#openAtMs <= ENDPOINT_GRACE_MS) {
      return { servers, ...load };
    }
    const problem = route?.because ?? `could not apply the route to ${name}`;
    return { servers, problem, ...load };
  }
}
