/** Sends to one receiver, one request at a time, with backoff after failures. */
import { sendHttpRequest } from '../../adapters/http-request';
import { fingerprint } from '../../adapters/keys';
import { type Log } from '../../adapters/log';
import { backoffMs } from '../../core/base/backoff';
import { errorMessage } from '../../core/base/errors';
import { type Notification } from '../../core/reporting/notifications/types';
import { buildPayload } from '../../core/reporting/notifications/payloads';
import { type Receiver } from '../../core/reporting/notifications/receivers';
import { type Clock } from '../../core/model/ports';

const TIMEOUT_MS = 15_000;
const FIRST_BACKOFF_MS = 10_000;
const MAX_BACKOFF_MS = 5 * 60_000;
const HEARTBEAT_INTERVAL_MS = 60_000;

/** Returns null if the receiver has accepted the request, and the cause otherwise. */
export async function deliver(
  { kind, url, proxy, caCertificates }: Receiver,
  notifications: readonly Notification[],
  timeoutMs: number,
): Promise<string | null> {
  const { method, headers, body } = buildPayload(kind, notifications);
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    const options = { method, headers: { ...headers, 'user-agent': 'pgswarm' }, signal };
    return (
      (await sendHttpRequest(url, { ...options, proxy, caCertificates }, body))?.message ?? null
    );
  } catch (error) {
    return signal.aborted ? `no response within ${timeoutMs / 1000} s` : errorMessage(error);
  }
}

export class Channel {
  readonly receiver: Receiver;
  /** Identifies the receiver in the store without revealing its URL. */
  readonly id: string;
  /** The IDs of the accepted notifications that the store does not record as delivered yet. */
  readonly delivered = new Set<string>();
  readonly #ports: { readonly clock: Clock; readonly log: Log };
  #error: string | null = null;
  #failures = 0;
  /** Infinite while a request is in progress. */
  #dueAtMs = -Infinity;

  constructor(receiver: Receiver, ports: { readonly clock: Clock; readonly log: Log }) {
    this.receiver = receiver;
    this.id = fingerprint(`${receiver.name} ${receiver.url}`);
    this.#ports = ports;
  }

  /** Why the last request failed, or null. */
  get error(): string | null {
    return this.#error;
  }

  /** Does nothing while a request is in progress or the next one is not due. */
  async send(notifications: readonly Notification[]): Promise<void> {
    const { clock, log } = this.#ports;
    if (clock.monotonicMs() < this.#dueAtMs) return;
    this.#dueAtMs = Infinity;
    const error = await deliver(this.receiver, notifications, TIMEOUT_MS);
    if (error === null) for (const { id } of notifications) this.delivered.add(id);
    else if (error !== this.#error) {
      log.warn('Could not send a notification; retrying', { receiver: this.receiver.name, error });
    }
    this.#error = error;
    this.#failures = error === null ? 0 : this.#failures + 1;
    const intervalMs = this.receiver.kind === 'heartbeat' ? HEARTBEAT_INTERVAL_MS : 0;
    const pauseMs =
      error === null ? intervalMs : backoffMs(this.#failures, FIRST_BACKOFF_MS, MAX_BACKOFF_MS);
    this.#dueAtMs = clock.monotonicMs() + pauseMs;
  }
}
