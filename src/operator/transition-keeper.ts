/** Stores when each condition changed, so that the next leader can show the same times. */
import { isDeepStrictEqual } from 'node:util';
import { type Log } from '../adapters/log';
import { type Condition } from '../core/reporting/conditions/tracking';
import {
  backdateCondition,
  encodeTransitions,
  type TransitionTimes,
} from '../core/reporting/conditions/transition-times';
import { errorMessage } from '../core/base/errors';
import { TRANSITIONS_RECORD_NAME } from '../core/base/names';
import { type ClusterStatuses } from '../core/reporting/notifications/ledger';
import { type Clock, type Store } from '../core/model/ports';

const SAVE_INTERVAL_MS = 30_000;

export interface TransitionKeeperPorts {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Log;
  readonly statuses: () => ClusterStatuses | null;
}

export class TransitionKeeper {
  readonly #ports: TransitionKeeperPorts;
  /** What the previous leader had stored. Null until it has been read. */
  #inherited: TransitionTimes | null = null;
  #leadingSince = new Date(0);
  #timer: NodeJS.Timeout | null = null;

  constructor(ports: TransitionKeeperPorts) {
    this.#ports = ports;
  }

  start(): void {
    this.stop();
    this.#leadingSince = this.#ports.clock.now();
    const save = (): void =>
      void this.save().catch((error: unknown) => {
        const message = errorMessage(error);
        this.#ports.log.warn('Could not store the times of the conditions; retrying', { message });
      });
    save();
    this.#timer = setInterval(save, SAVE_INTERVAL_MS).unref();
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#inherited = null;
  }

  backdate(cluster: string, condition: Condition): Condition {
    return backdateCondition(condition, this.#inherited?.[cluster], this.#leadingSince);
  }

  /** The first call only reads the record, because the new leader knows too little to replace it. */
  async save(): Promise<void> {
    const { store } = this.#ports;
    const record = await store.read<TransitionTimes>(TRANSITIONS_RECORD_NAME);
    const before = record?.value ?? {};
    const statuses = this.#inherited === null ? null : this.#ports.statuses();
    this.#inherited ??= before;
    if (statuses === null) return;
    const times = Object.fromEntries(
      [...statuses].map(([cluster, status]) => [
        cluster,
        status === null ? (before[cluster] ?? {}) : encodeTransitions(status.conditions),
      ]),
    );
    if (isDeepStrictEqual(times, before)) return;
    await (record === null
      ? store.create(TRANSITIONS_RECORD_NAME, times)
      : store.update(record, times));
  }
}
