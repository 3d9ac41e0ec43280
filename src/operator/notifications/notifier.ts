/**
 * Sends notifications from the operator leader. Each is stored before it is sent, and removed after
 * every receiver has accepted it, so a change of leader can repeat one but not lose it.
 */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type Log } from '../../adapters/log';
import { type ClusterWarning } from '../../core/reporting/conditions/warnings';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { NOTIFICATIONS_RECORD_NAME } from '../../core/base/names';
import { type Notification } from '../../core/reporting/notifications/types';
import {
  EMPTY_LEDGER,
  isAllWell,
  MAX_QUEUED,
  queueChanges,
  recordDeliveries,
  recordPresence,
  trimQueue,
  type ClusterStatuses,
  type NotificationLedger,
} from '../../core/reporting/notifications/ledger';
import { MAX_GROUP_SIZE } from '../../core/reporting/notifications/payloads';
import { parseReceivers, type Receiver } from '../../core/reporting/notifications/receivers';
import { type Clock, type Store } from '../../core/model/ports';
import { Channel, deliver } from './channel';
import { requireText } from '../../core/base/text';

const CHECK_INTERVAL_MS = 5000;
/** Shorter than the CLI's timeout for a request to the operator. */
const TEST_TIMEOUT_MS = 3000;

export interface NotifierPorts {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Log;
  /** Returns null until the leader has listed the clusters. */
  readonly statuses: () => ClusterStatuses | null;
}

export interface TestResult {
  readonly receiver: string;
  readonly error: string | null;
}

/** Returns the receivers in the file, or a description of why it cannot be used. */
export function readReceivers(file: string): readonly Receiver[] | string {
  try {
    return parseReceivers(requireText(readFileSync(file), file));
  } catch (error) {
    return errorMessage(error);
  }
}

export class Notifier {
  readonly #ports: NotifierPorts;
  readonly #channels: readonly Channel[] = [];
  readonly #secretProblem: string | null = null;
  #checkError: string | null = null;
  #run: AbortController | null = null;

  /** A mistake in the secret is reported in every status, and does not stop the operator. */
  constructor(receivers: readonly Receiver[] | string, ports: NotifierPorts) {
    this.#ports = ports;
    if (typeof receivers === 'string') {
      this.#secretProblem = `The secret for notifications cannot be used: ${receivers}. Create a new secret, and run: pgswarm install --notify SECRET`;
    } else this.#channels = receivers.map((receiver) => new Channel(receiver, ports));
  }

  start(): void {
    this.stop();
    if (this.#secretProblem !== null) return;
    this.#run = new AbortController();
    void this.#checkUntil(this.#run.signal);
  }

  stop(): void {
    this.#run?.abort();
  }

  warnings(): readonly ClusterWarning[] {
    const failing = this.#channels.map(({ receiver, error }) =>
      error === null ? null : `Could not notify ${receiver.name}: ${error}.`,
    );
    const unstored =
      this.#checkError === null ? null : `Could not queue notifications: ${this.#checkError}`;
    return [this.#secretProblem, unstored, ...failing].flatMap((message) =>
      message === null ? [] : [{ reason: 'NotificationsFailing', message }],
    );
  }

  /** The heartbeat URLs are not called, because that would claim that all is well. */
  async test(): Promise<readonly TestResult[]> {
    if (this.#secretProblem !== null) {
      throw new OperatingError('refused', 'NotificationsFailing', this.#secretProblem);
    }
    const at = this.#ports.clock.now().toISOString();
    const notification: Notification = {
      id: `test/${at}`,
      kind: 'test',
      cluster: null,
      at,
      runbook: null,
      summary: 'test notification',
      message: 'notifications reach this receiver',
    };
    return await Promise.all(
      this.#webhooks.map(async ({ receiver }) => ({
        receiver: receiver.name,
        error: await deliver(receiver, [notification], TEST_TIMEOUT_MS),
      })),
    );
  }

  /** Stores what is new, and starts the requests that are due. `sent` resolves when those have ended. */
  async check(): Promise<{ readonly sent: Promise<unknown> }> {
    const statuses = this.#ports.statuses();
    if (statuses === null) return { sent: Promise.resolve() };
    const ledger = await this.#updateLedger(statuses);
    const requests = this.#webhooks.map(async (channel) => {
      const waiting = ledger.queue.flatMap(({ notification, deliveredTo }) =>
        deliveredTo.includes(channel.id) || channel.delivered.has(notification.id)
          ? []
          : [notification],
      );
      if (waiting.length > 0) await channel.send(waiting.slice(0, MAX_GROUP_SIZE));
    });
    const isWell =
      isAllWell(ledger, statuses) && this.#webhooks.every(({ error }) => error === null);
    const heartbeats = this.#channels.filter(
      ({ receiver }) => isWell && receiver.kind === 'heartbeat',
    );
    return { sent: Promise.all([...requests, ...heartbeats.map((each) => each.send([]))]) };
  }

  get #webhooks(): readonly Channel[] {
    return this.#channels.filter(({ receiver }) => receiver.kind !== 'heartbeat');
  }

  async #updateLedger(statuses: ClusterStatuses): Promise<NotificationLedger> {
    const { store, clock, log } = this.#ports;
    const record = await store.read<NotificationLedger>(NOTIFICATIONS_RECORD_NAME);
    const before = record?.value ?? EMPTY_LEDGER;
    const delivered = new Map(this.#webhooks.map(({ id, delivered: ids }) => [id, new Set(ids)]));
    const now = clock.now().toISOString();
    // A pause between two checks is an outage only if they are periodic.
    const present = this.#run === null ? before : recordPresence(before, now);
    const queued = recordDeliveries(queueChanges(present, statuses, now), delivered);
    if (queued.queue.length > MAX_QUEUED) {
      log.warn('Dropping the oldest notifications', { count: queued.queue.length - MAX_QUEUED });
    }
    const ledger = trimQueue(queued);
    if (!isDeepStrictEqual(ledger, before)) {
      await (record === null
        ? store.create(NOTIFICATIONS_RECORD_NAME, ledger)
        : store.update(record, ledger));
    }
    for (const channel of this.#webhooks) {
      for (const id of delivered.get(channel.id) ?? []) channel.delivered.delete(id);
    }
    return ledger;
  }

  async #checkUntil(stopped: AbortSignal): Promise<void> {
    while (!stopped.aborted) {
      const error = await this.check().then(() => null, errorMessage);
      if (error !== null && error !== this.#checkError) {
        this.#ports.log.warn('Could not queue notifications; retrying', { error });
      }
      this.#checkError = error;
      await sleep(CHECK_INTERVAL_MS, undefined, { ref: false });
    }
  }
}
