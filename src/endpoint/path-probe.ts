/**
 * Opens new connections on both legs of a client's path: to the endpoint's own port, and from the
 * endpoint to its servers. Kills PgBouncer or HAProxy if it has hung, so that it is restarted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoreAbortError } from '../adapters/abort';
import { type Log } from '../adapters/log';
import { answersAt } from '../adapters/postgres/probe';
import { PROBES_UNTIL_HUNG, PROBES_UNTIL_REPORTED } from '../core/databases/activity/hang';
import { errorMessage } from '../core/base/errors';
import { type EndpointProgram } from './program';

const INTERVAL_MS = 3000;
const TIMEOUT_MS = 3000;

export interface PathProbeOptions {
  readonly program: Pick<EndpointProgram, 'name' | 'appliedRoute' | 'kill'>;
  readonly port: number;
  readonly isProxy: boolean;
  /** Whether the program has stopped answering on its administration socket. */
  readonly isUnresponsive: () => boolean;
  readonly log: Log;
  readonly answers?: typeof answersAt;
}

export class PathProbe {
  readonly #options: PathProbeOptions;
  #problem: string | null = null;
  #failures = 0;
  #hangs = 0;

  constructor(options: PathProbeOptions) {
    this.#options = options;
  }

  /** Why new connections fail, once they have failed repeatedly. */
  get problem(): string | null {
    return this.#failures > PROBES_UNTIL_REPORTED ? this.#problem : null;
  }

  async run(signal: AbortSignal): Promise<void> {
    let pauseMs = INTERVAL_MS;
    for (;;) {
      await sleep(pauseMs, undefined, { signal }).catch(ignoreAbortError);
      if (signal.aborted) return;
      const beganAtMs = performance.now();
      await this.check();
      pauseMs = Math.max(0, beganAtMs + INTERVAL_MS - performance.now());
    }
  }

  async check(): Promise<void> {
    const { program, port, isProxy, isUnresponsive, log } = this.#options;
    const { name, appliedRoute: route } = program;
    const servers = route?.kind === 'open' ? route.to : [];
    // While no server is available, HAProxy makes connections wait on purpose.
    const isProbed = servers.length > 0 || isUnresponsive();
    const [own, ...onward] = await Promise.all([
      isProbed ? this.#probe(name, '127.0.0.1', port) : null,
      ...servers.map(({ server, address, proxy, port: serverPort }) =>
        this.#probe(server, (isProxy ? proxy?.address : null) ?? address, serverPort),
      ),
    ]);
    this.#problem = own ?? onward.find((problem) => problem !== null) ?? null;
    this.#failures = this.#problem === null ? 0 : this.#failures + 1;
    // A program that has reached its limit of clients still answers on its administration socket.
    this.#hangs = own !== null && isUnresponsive() ? this.#hangs + 1 : 0;
    if (this.#hangs < PROBES_UNTIL_HUNG) return;
    log.error(`Killing ${name} because it is hung`);
    program.kill();
  }

  async #probe(subject: string, host: string, port: number): Promise<string | null> {
    const problem = `${subject} is not answering new connections`;
    try {
      return (await (this.#options.answers ?? answersAt)(host, port, TIMEOUT_MS)) ? null : problem;
    } catch (error) {
      return `${problem}: ${errorMessage(error)}`;
    }
  }
}
