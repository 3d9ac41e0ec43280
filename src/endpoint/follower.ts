/** Long-polls one server for its route report, so that changes are seen immediately. */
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
  /** Unique id of this endpoint. */
  readonly endpoint: string;
  /** Whether this endpoint has no open transaction on the server and will not start one. */
  readonly hasLeft: () => boolean;
  /** If the request failed, `report` is null and `because` gives the cause. */
  readonly onReport: (report: RouteReport | null, because: string) => void;
}

/** The server answers after a second even when nothing has changed. */
const ANSWER_MAX_MS = 2500;
const NAME_MAX_MS = 1000;
/** Maximum wait for open transactions before polling again. They normally finish much sooner. */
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
  /** The `isHeld` value sent in the pending request. */
  #toldToHaveLeft = false;
  /** Ends the wait for open transactions to finish. */
  #leaving: (() => void) | null = null;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /** Polls until `close` is called. */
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

  /** Sends a new request promptly so that the server learns of a change in `hasLeft`. */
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
   * Delays the next request until it can report that no transaction is open, which the server
   * awaits before stopping PostgreSQL. A request sent earlier would have to be aborted, losing its
   * connection.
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
      throw new OperatingError(
        'transient',
        'ServerUnknown',
        `could not resolve host name ${server}: DNS returned no addresses`,
      );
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
    throw new OperatingError(
      'transient',
      'NotAnswered',
      `${server} returned an error: ${answer.body}`,
    );
  }

  /**
   * Reports the server as unreachable on the first failure. PgBouncer must not try to connect to a
   * dead server, because after a failed attempt it rejects clients instead of queuing them. If only
   * the connection broke, clients are merely paused briefly.
   */
  async #failed(because: string): Promise<void> {
    // The container may have been replaced, so resolve its address again.
    this.#address = null;
    this.#digest = null;
    this.#options.onReport(null, because);
    const { signal } = this.#ended;
    await sleep(this.#retryMs, undefined, { signal }).catch(ignoreAbort);
    this.#retryMs = Math.min(this.#retryMs * 2, RETRY_MAX_MS);
  }
}
