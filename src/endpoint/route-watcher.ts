/**
 * Long-polls one server for its role and term (`ServerRoutingReport`), so that changes are seen
 * immediately.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { queryDns } from '../adapters/control/dns';
import {
  ENDPOINT_ROUTE_API_PATH,
  type EndpointRouteResponse,
} from '../adapters/control/peer-server';
import { type SignedHttpClient } from '../adapters/control/signed-client';
import { type ServerRoutingReport } from '../core/swarm/endpoint/route';
import { errorMessage, OperatingError } from '../core/base/errors';
import { ignoreAbortError } from '../adapters/abort';
import { type EndpointAnnouncement, type EndpointNeighbors } from '../core/swarm/endpoint/status';
import { type EndpointClient } from '../core/swarm/endpoint/clients';
import { serverHostName } from '../core/base/names';

export interface RouteWatcherOptions {
  readonly cluster: string;
  readonly server: string;
  readonly exchange: SignedHttpClient;
  readonly peerPort: number;
  /** The unique ID of this endpoint. */
  readonly endpoint: string;
  /**
   * Whether the server is drained: this endpoint has no open transactions on it and will not start
   * any.
   */
  readonly isDrained: () => boolean;
  /** Whether the route that follows from the last reports is in effect. */
  readonly isApplied: () => boolean;
  readonly status: () => EndpointAnnouncement;
  /** Resolves to undefined if the clients cannot be listed. */
  readonly listClients?: () => Promise<readonly EndpointClient[] | undefined>;
  readonly onNeighbors: (neighbors: EndpointNeighbors) => void;
  /**
   * Called with the result of a poll. If the request failed, `report` is null and `because` gives
   * the cause.
   */
  readonly onReport: (report: ServerRoutingReport | null, because: string) => void;
}

/**
 * The timeout for one poll. It can be short because the server responds after one second even if
 * nothing has changed.
 */
const RESPONSE_TIMEOUT_MS = 2500;
const DNS_TIMEOUT_MS = 1000;
/**
 * How long to wait for open transactions to finish before polling again. They normally finish much
 * sooner.
 */
const DRAIN_WAIT_MS = 300;
/** A server rejects requests of more than 1 MB. */
const CLIENTS_MAX_LENGTH = 500_000;
const RETRY_MS = 50;
const RETRY_MAX_MS = 1000;

export class RouteWatcher {
  readonly #options: RouteWatcherOptions;
  readonly #ended = new AbortController();
  #digest: string | null = null;
  #pendingRequest: AbortController | null = null;
  #retryMs = RETRY_MS;
  /** The list that the server has requested, which the next poll carries. */
  #clients: readonly EndpointClient[] | undefined;
  #address: string | null = null;
  #workingAddress: string | null = null;
  /** Whether the in-flight request reported that this endpoint has finished draining. */
  #reportedDrained = false;
  /** Called to stop waiting for open transactions. */
  #onDrained: (() => void) | null = null;

  constructor(options: RouteWatcherOptions) {
    this.#options = options;
  }

  /** Polls until `close` is called. */
  async run(): Promise<void> {
    while (!this.#ended.signal.aborted) {
      try {
        const { digest, report, neighbors, wantsClients } = await this.#poll();
        if (wantsClients === true) void this.#sendClients();
        if (neighbors !== undefined) this.#options.onNeighbors(neighbors);
        this.#retryMs = RETRY_MS;
        if (digest === this.#digest) continue;
        this.#digest = digest;
        this.#options.onReport(report, '');
        if (report.isEnding) await this.#waitUntilDrained();
      } catch (error) {
        if (this.#pendingRequest?.signal.aborted === true) continue;
        await this.#handleFailure(errorMessage(error));
      }
    }
  }

  /**
   * Sends a new request immediately if the server's drained status has changed, so that the server
   * does not have to wait for the next poll.
   */
  restartPoll(): void {
    if (this.#onDrained !== null) this.#onDrained();
    else if (this.#reportedDrained !== this.#options.isDrained()) this.#pendingRequest?.abort();
  }

  /** Sends the endpoint's status at once, instead of with the next poll. */
  sendStatus(): void {
    this.#pendingRequest?.abort();
  }

  async #sendClients(): Promise<void> {
    const clients = await this.#options.listClients?.();
    if (clients === undefined || JSON.stringify(clients).length > CLIENTS_MAX_LENGTH) return;
    this.#clients = clients;
    this.sendStatus();
  }

  close(): void {
    this.#ended.abort();
    this.#onDrained?.();
    this.#pendingRequest?.abort();
  }

  /**
   * Delays the next request until this endpoint's transactions on the server have finished. That
   * request confirms that the server is drained, and the server waits for the confirmation before
   * it stops PostgreSQL. A request sent any earlier would have to be aborted and resent, which
   * requires a new connection.
   */
  async #waitUntilDrained(): Promise<void> {
    if (this.#options.isDrained()) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, DRAIN_WAIT_MS);
      this.#onDrained = (): void => {
        clearTimeout(timer);
        resolve();
      };
    });
    this.#onDrained = null;
  }

  /**
   * Swarm's DNS can lose the name of a running task for hours. The last working address is safe to try,
   * because requests are signed and name their recipient.
   */
  async #resolve(name: string): Promise<string | null> {
    const addresses = await queryDns(name, DNS_TIMEOUT_MS).catch((error: unknown) => {
      if (this.#workingAddress === null) throw error;
      return [];
    });
    return addresses[0] ?? this.#workingAddress;
  }

  async #poll(): Promise<EndpointRouteResponse> {
    const { cluster, server, exchange, peerPort, endpoint, isDrained } = this.#options;
    this.#pendingRequest = new AbortController();
    const { signal } = this.#pendingRequest;
    this.#address ??= await this.#resolve(serverHostName(cluster, server));
    if (this.#address === null) {
      throw new OperatingError(
        'transient',
        'ServerUnknown',
        `could not resolve host name ${server}: DNS returned no addresses`,
      );
    }
    this.#reportedDrained = isDrained();
    const request = {
      to: server,
      endpoint,
      known: this.#digest,
      isHeld: this.#reportedDrained,
      isApplied: this.#options.isApplied(),
      status: this.#options.status(),
      clients: this.#clients,
    };
    this.#clients = undefined;
    const answer = await exchange.request(
      { host: this.#address, port: peerPort },
      {
        path: ENDPOINT_ROUTE_API_PATH,
        body: JSON.stringify(request),
        timeoutMs: RESPONSE_TIMEOUT_MS,
        signal,
      },
    );
    if (answer.status === 200) {
      this.#workingAddress = this.#address;
      return JSON.parse(answer.body) as EndpointRouteResponse;
    }
    throw new OperatingError(
      'transient',
      'NotAnswered',
      `${server} returned an error: ${answer.body}`,
    );
  }

  /**
   * Reports the server as unreachable after a single failed request. PgBouncer must not try to
   * connect to a server that is down, because after a failed attempt it rejects clients instead of
   * queuing them. A false alarm only pauses clients briefly.
   */
  async #handleFailure(because: string): Promise<void> {
    // The container may have been replaced, so resolve its address again.
    this.#address = null;
    this.#digest = null;
    this.#options.onReport(null, because);
    const { signal } = this.#ended;
    await sleep(this.#retryMs, undefined, { signal }).catch(ignoreAbortError);
    this.#retryMs = Math.min(this.#retryMs * 2, RETRY_MAX_MS);
  }
}
