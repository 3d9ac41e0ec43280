/** Asks one server without a pause what it serves, and hears at once when that changes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { askNameServer } from '../adapters/control/name-server';
import { ROUTE_PATH, type EndpointAnswer } from '../adapters/control/peer-server';
import { type SignedExchange } from '../adapters/control/signed-exchange';
import { type RouteReport } from '../core/endpoint/route';
import { messageOf, OperatingError } from '../core/errors';
import { ignoreAbort } from '../adapters/abort';

export interface FollowerOptions {
  readonly server: string;
  readonly exchange: SignedExchange;
  readonly peerPort: number;
  /** Used by no other endpoint. */
  readonly endpoint: string;
  /** No transaction is open there, and none begins. */
  readonly hasLeft: () => boolean;
  /** null: the server does not answer, and why. */
  readonly onReport: (report: RouteReport | null, because: string) => void;
}

/** The server answers after a second even when nothing has changed. */
const ANSWER_MAX_MS = 2500;
const NAME_MAX_MS = 1000;
/** Transactions end within moments; the server is asked again after this long in any case. */
const LEAVING_MS = 300;
const RETRY_MS = 50;
const RETRY_MAX_MS = 1000;

export class Follower {
  readonly #options: FollowerOptions;
  readonly #ended = new AbortController();
  #digest: string | null = null;
  #question: AbortController | null = null;
  #retryMs = RETRY_MS;
  #address: string | null = null;
  /** What the question under way says. */
  #toldToHaveLeft = false;
  /** Ends the wait until transactions are over. */
  #leaving: (() => void) | null = null;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /** Until it is closed. */
  async run(): Promise<void> {
    while (!this.#ended.signal.aborted) {
      try {
        const { digest, report } = await this.#ask();
        this.#retryMs = RETRY_MS;
        if (digest === this.#digest) continue;
        this.#digest = digest;
        this.#options.onReport(report, '');
        if (report.isEnding) await this.#untilLeft();
      } catch (error) {
        if (this.#question?.signal.aborted === true) continue;
        await this.#failed(messageOf(error));
      }
    }
  }

  /** There is something to tell the server: the question under way is asked anew. */
  askAnew(): void {
    if (this.#leaving !== null) this.#leaving();
    else if (this.#toldToHaveLeft !== this.#options.hasLeft()) this.#question?.abort();
  }

  close(): void {
    this.#ended.abort();
    this.#leaving?.();
    this.#question?.abort();
  }

  /**
   * The next question says that no transaction is open there any more, and PostgreSQL's stop waits for that.
   * One that was under way would have to be given up with its connection.
   */
  async #untilLeft(): Promise<void> {
    if (this.#options.hasLeft()) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, LEAVING_MS);
      this.#leaving = (): void => {
        clearTimeout(timer);
        resolve();
      };
    });
    this.#leaving = null;
  }

  async #ask(): Promise<EndpointAnswer> {
    const { server, exchange, peerPort, endpoint, hasLeft } = this.#options;
    this.#question = new AbortController();
    const { signal } = this.#question;
    this.#address ??= (await askNameServer(server, NAME_MAX_MS))[0] ?? null;
    if (this.#address === null) {
      throw new OperatingError('transient', 'ServerUnknown', `the name ${server} has no address`);
    }
    this.#toldToHaveLeft = hasLeft();
    const question = {
      ...{ to: server, endpoint, known: this.#digest },
      isHeld: this.#toldToHaveLeft,
    };
    const answer = await exchange.ask(
      { host: this.#address, port: peerPort },
      { path: ROUTE_PATH, body: JSON.stringify(question), timeoutMs: ANSWER_MAX_MS, signal },
    );
    if (answer.status === 200) return JSON.parse(answer.body) as EndpointAnswer;
    throw new OperatingError('transient', 'NotAnswered', `${server} answered: ${answer.body}`);
  }

  /**
   * PgBouncer must not try to connect to a server that is gone: while its last attempt has failed it refuses
   * its clients, and does not let them wait. If only a connection has broken, they wait for a moment.
   */
  async #failed(because: string): Promise<void> {
    // Another container may be that server by now.
    this.#address = null;
    this.#digest = null;
    this.#options.onReport(null, because);
    const { signal } = this.#ended;
    await sleep(this.#retryMs, undefined, { signal }).catch(ignoreAbort);
    this.#retryMs = Math.min(this.#retryMs * 2, RETRY_MAX_MS);
  }
}
