/**
 * Tells the cluster's endpoints whether this server accepts reads or writes. Before PostgreSQL
 * stops, the endpoints drain open transactions and queue new ones, so that clients see only a
 * pause.
 */
import { createHash } from 'node:crypto';
import { isIPv4 } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type EndpointRouteResponse,
  type EndpointRouteRequest,
  type EndpointRoutingPort,
} from '../adapters/control/peer-server';
import { type SigningKeys } from '../adapters/control/signing';
import { type Log } from '../adapters/log';
import { type EndpointClient, type EndpointClients } from '../core/swarm/endpoint/clients';
import { type ServerRoutingReport } from '../core/swarm/endpoint/route';
import { OperatingError } from '../core/base/errors';
import { describeNeighbors, type EndpointAnnouncement } from '../core/swarm/endpoint/status';
import { type EndpointStatus } from '../core/model/types/endpoint';
import { LastResult } from '../core/reconcile/last-result';
import { alignDelay } from '../adapters/align-delay';
import { type PoolerAdmission } from './pooler-admission';

/**
 * The long-poll timeout. An endpoint receives a response from each running server at least this
 * often.
 */
const LONG_POLL_TIMEOUT_MS = 1000;
/** An endpoint is considered disconnected if it does not poll within this timeout. */
const ENDPOINT_INACTIVITY_TIMEOUT_MS = 3000;
/** An endpoint's status is discarded if the endpoint has not polled for this long. */
const STATUS_MAX_AGE_MS = 8000;
/** How long a shutdown waits for open transactions to finish, unless the operator sets the time. */
const DRAIN_TIMEOUT_MS = 1000;
/** An endpoint confirms a route with its next poll, which follows within the long-poll timeout. */
const CONFIRMATION_TIMEOUT_MS = 3000;
const CONFIRMATION_POLL_MS = 20;
const SURVEY_TIMEOUT_MS = 2000;

const DIGESTS = new LastResult<string>();

interface LastRequest {
  readonly atMs: number;
  readonly isHeld: boolean;
  /** The digest of the last report that the endpoint has put into effect, or null if unknown. */
  readonly appliedDigest: string | null;
  readonly status: EndpointRouteRequest['status'];
}

export class EndpointCoordinator implements EndpointRoutingPort {
  readonly key: SigningKeys;
  readonly #log: Log;
  /** The most recent request from each endpoint. */
  readonly #lastRequests = new Map<string, LastRequest>();
  readonly #waiting = new Set<() => void>();
  /** The calls of `listClients` that are under way. */
  readonly #surveys = new Set<{
    asked: Set<string>;
    lists: Map<string, readonly EndpointClient[]>;
  }>();
  #report: () => ServerRoutingReport | null = () => null;
  #digest = '';
  #pendingStops = 0;
  #admission: PoolerAdmission | null = null;
  #expiry: NodeJS.Timeout | undefined;

  constructor(key: SigningKeys, log: Log) {
    this.key = key;
    this.#log = log;
  }

  /**
   * Sets the callback that builds the routing report. The callback returns null until endpoints are
   * configured.
   */
  setReportSource(report: () => ServerRoutingReport | null): void {
    this.#report = report;
  }

  setAdmission(admission: PoolerAdmission): void {
    this.#admission = admission;
  }

  async answer(
    { endpoint, known, isHeld, isApplied, status, clients }: EndpointRouteRequest,
    signal: AbortSignal,
  ): Promise<EndpointRouteResponse> {
    const previous = this.#lastRequests.get(endpoint);
    const isNewlyDrained = isHeld && previous?.isHeld !== true;
    if (status === null && previous?.status !== null) {
      this.#log.warn('Ignoring a malformed endpoint status', { endpoint });
    }
    const appliedDigest = isApplied === false ? null : known;
    this.#lastRequests.set(endpoint, { atMs: performance.now(), isHeld, appliedDigest, status });
    // Wake `drainAndRun` only when an endpoint finishes draining, because that is the event it is
    // waiting for.
    if (isNewlyDrained) this.#wake();
    if (clients !== undefined) for (const { lists } of this.#surveys) lists.set(endpoint, clients);
    if (known === this.#snapshot().digest && !this.#isUnasked(endpoint)) {
      await this.#waitForChange(signal);
    }
    if (this.#admission !== null) await this.#admitPoolers();
    const { report, digest } = this.#snapshot();
    if (report !== null) {
      if (status === null) return { report, digest };
      // An endpoint learns its own address from the first report, and is not admitted before that.
      if (known === null && status.peer === undefined && report.settings.hba !== undefined) {
        return { report: { ...report, serves: 'nothing' }, digest: `${digest}-provisional` };
      }
      const neighbors = describeNeighbors(this.#announcements(), status.kind, report.server);
      if (!this.#isUnasked(endpoint)) return { report, digest, neighbors };
      for (const { asked } of this.#surveys) asked.add(endpoint);
      return { report, digest, neighbors, wantsClients: true };
    }
    const message = 'This server has not received the endpoint configuration yet.';
    throw new OperatingError('transient', 'NoEndpoint', message);
  }

  #isUnasked(endpoint: string): boolean {
    return [...this.#surveys].some(({ asked }) => !asked.has(endpoint));
  }

  /** Asks the endpoints for their clients, whose addresses PostgreSQL does not see. */
  async listClients(timeoutMs = SURVEY_TIMEOUT_MS): Promise<readonly EndpointClients[]> {
    const survey = {
      asked: new Set<string>(),
      lists: new Map<string, readonly EndpointClient[]>(),
    };
    const recent = this.#recent(ENDPOINT_INACTIVITY_TIMEOUT_MS);
    const endpoints = [...this.#lastRequests].filter(([, request]) => recent.includes(request));
    const untilMs = performance.now() + timeoutMs;
    this.#surveys.add(survey);
    this.#wake();
    while (endpoints.some(([id]) => !survey.lists.has(id)) && performance.now() < untilMs) {
      await sleep(CONFIRMATION_POLL_MS);
    }
    this.#surveys.delete(survey);
    return endpoints.flatMap(([id, { status }]) =>
      status === null ? [] : [{ status, clients: survey.lists.get(id) ?? null }],
    );
  }

  #poolerAddresses(): readonly string[] {
    const all = this.#recent(STATUS_MAX_AGE_MS).flatMap(
      ({ status }) => status?.peer?.address ?? [],
    );
    return [...new Set(all)].filter((each) => isIPv4(each)).toSorted();
  }

  /** Swarm can give a former endpoint's address to another container, so the addresses expire. */
  async #admitPoolers(): Promise<void> {
    const addresses = this.#poolerAddresses();
    clearTimeout(this.#expiry);
    if (addresses.length > 0) {
      this.#expiry = setTimeout(() => void this.#admitPoolers(), STATUS_MAX_AGE_MS).unref();
    }
    await this.#admission?.admit(addresses, (this.#report()?.serves ?? 'nothing') !== 'nothing');
  }

  report(): { readonly endpoints?: readonly EndpointStatus[] } {
    if (this.#report() === null) return {};
    return {
      endpoints: this.#announcements().map(
        ({ kind, node, servers, problem, load, hasUnsafeTransactionPooling }) => ({
          kind,
          node,
          servers,
          ...(problem === undefined ? {} : { problem }),
          ...(load === undefined ? {} : { load }),
          ...(hasUnsafeTransactionPooling === true ? { hasUnsafeTransactionPooling } : {}),
        }),
      ),
    };
  }

  /** The latest status of each endpoint. A restarted endpoint replaces its predecessor. */
  #announcements(): readonly EndpointAnnouncement[] {
    const all = this.#recent(STATUS_MAX_AGE_MS)
      .toSorted((a, b) => a.atMs - b.atMs)
      .flatMap(({ status }) => status ?? []);
    const latest = new Map(all.map((each) => [`${each.node} ${each.kind === 'rw' ? 0 : 1}`, each]));
    return [...latest].toSorted(([a], [b]) => a.localeCompare(b)).map(([, each]) => each);
  }

  #recent(maxAgeMs: number): readonly LastRequest[] {
    const nowMs = performance.now();
    for (const [endpoint, { atMs }] of this.#lastRequests) {
      if (nowMs - atMs > STATUS_MAX_AGE_MS) this.#lastRequests.delete(endpoint);
    }
    return [...this.#lastRequests.values()].filter(({ atMs }) => nowMs - atMs <= maxAgeMs);
  }

  /** Answers pending long polls if the report has changed. */
  changed(): void {
    const { digest } = this.#snapshot();
    if (digest === this.#digest) return;
    this.#digest = digest;
    this.#wake();
  }

  /** Runs `stop` once all endpoints have drained their transactions, or after a timeout. */
  async drainAndRun(stop: () => Promise<void>, timeoutMs = DRAIN_TIMEOUT_MS): Promise<void> {
    this.#pendingStops += 1;
    try {
      this.changed();
      const sinceMs = performance.now();
      const untilMs = sinceMs + timeoutMs;
      while (this.#hasUndrainedEndpoint() && performance.now() < untilMs) {
        await this.#waitForChange(AbortSignal.timeout(Math.ceil(untilMs - performance.now())));
      }
      if (this.#lastRequests.size > 0) {
        const ms = Math.round(performance.now() - sinceMs);
        this.#log.info('Paused client traffic at the endpoints', {
          ms,
          isComplete: !this.#hasUndrainedEndpoint(),
        });
      }
      await stop();
    } finally {
      this.#pendingStops -= 1;
      this.changed();
    }
  }

  /**
   * Waits until the endpoints reject the addresses that the assigned `hba` rules exclude. Returns at
   * once if there are none, and after a timeout if an endpoint does not confirm.
   */
  async waitForNarrowedAccess(timeoutMs = CONFIRMATION_TIMEOUT_MS): Promise<void> {
    const untilMs = performance.now() + timeoutMs;
    for (;;) {
      const { report, digest } = this.#snapshot();
      if (report?.proxy?.isNarrowed !== true) return;
      this.changed();
      const requests = this.#recent(ENDPOINT_INACTIVITY_TIMEOUT_MS);
      if (requests.every(({ appliedDigest }) => appliedDigest === digest)) return;
      if (performance.now() >= untilMs) break;
      await sleep(CONFIRMATION_POLL_MS);
    }
    this.#log.warn('An endpoint did not confirm the new hba addresses; loading the rules anyway');
  }

  #snapshot(): { readonly report: ServerRoutingReport | null; readonly digest: string } {
    const current = this.#report();
    const report =
      current === null
        ? null
        : { ...current, isEnding: current.isEnding || this.#pendingStops > 0 };
    const digest = DIGESTS.get(this, report, () =>
      createHash('sha256').update(JSON.stringify(report)).digest('hex'),
    );
    return { report, digest };
  }

  #hasUndrainedEndpoint(): boolean {
    return this.#recent(ENDPOINT_INACTIVITY_TIMEOUT_MS).some(({ isHeld }) => !isHeld);
  }

  /** Resolves on a change, on the long-poll timeout, or when `signal` is aborted. */
  async #waitForChange(signal: AbortSignal): Promise<void> {
    await new Promise<void>((resolve) => {
      const done = (): void => {
        clearTimeout(timer);
        signal.removeEventListener('abort', done);
        this.#waiting.delete(done);
        resolve();
      };
      const timer = setTimeout(done, alignDelay(LONG_POLL_TIMEOUT_MS));
      signal.addEventListener('abort', done, { once: true });
      this.#waiting.add(done);
    });
  }

  #wake(): void {
    for (const wake of [...this.#waiting]) wake();
  }
}
