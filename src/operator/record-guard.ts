/** Keeps Docker from removing the records as unused configs, and notices clusters that have lost them. */
import pLimit from 'p-limit';
import { type Log } from '../adapters/log';
import { type ClusterWarning } from '../core/reporting/conditions/warnings';
import { errorMessage } from '../core/base/errors';
import { specRecordName } from '../core/base/names';
import { type Store, type StoredRecord } from '../core/model/ports';
import { selectProtectedRecords } from '../core/reporting/doctor/lost-records';

const CHECK_INTERVAL_MS = 20_000;
/** Fewer consecutive failures are normal during a Swarm election. */
const FAILURES_BEFORE_WARNING = 3;

export interface RecordGuardPorts {
  readonly store: Store;
  readonly protect: (records: readonly StoredRecord<unknown>[]) => Promise<void>;
  readonly deployedClusters: () => Promise<ReadonlyMap<string, string>>;
  readonly log: Pick<Log, 'warn'>;
}

export class RecordGuard {
  /** A store that protects each new record, and releases a record in order to remove it. */
  readonly store: Store;
  readonly #ports: RecordGuardPorts;
  #timer: NodeJS.Timeout | null = null;
  /** A check must not protect a record again between its release and its removal. */
  readonly #inTurn = pLimit(1);
  #unrecorded: readonly string[] = [];
  #failure = { count: 0, message: '' };

  constructor(ports: RecordGuardPorts) {
    this.#ports = ports;
    const { store } = ports;
    this.store = {
      list: () => store.list(),
      read: (name) => store.read(name),
      update: (record, value) => store.update(record, value),
      create: async (name, value, labels) => {
        const record = await store.create(name, value, labels);
        void this.check();
        return record;
      },
      remove: (record) =>
        this.#inTurn(async () => {
          const others = (await store.list()).filter(({ id }) => id !== record.id);
          await ports.protect(selectProtectedRecords(others));
          await store.remove(record);
        }),
    };
  }

  start(): void {
    this.stop();
    void this.check();
    this.#timer = setInterval(() => void this.check(), CHECK_INTERVAL_MS).unref();
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
  }

  /** The clusters that have services but no spec record. */
  get unrecorded(): readonly string[] {
    return this.#unrecorded;
  }

  warnings(): readonly ClusterWarning[] {
    const message = `\`docker config rm\` could remove the cluster's records, because the operator cannot protect them: ${this.#failure.message}`;
    return this.#failure.count < FAILURES_BEFORE_WARNING
      ? []
      : [{ reason: 'RecordsUnprotected', message }];
  }

  async check(): Promise<void> {
    const { store, protect, deployedClusters, log } = this.#ports;
    try {
      await this.#inTurn(async () => {
        // A new cluster gets its records before its services, so the services are listed first.
        const deployed = [...(await deployedClusters()).keys()];
        const records = await store.list();
        this.#unrecorded = deployed.filter((cluster) =>
          records.every(({ name }) => name !== specRecordName(cluster)),
        );
        await protect(selectProtectedRecords(records));
      });
      this.#failure = { count: 0, message: '' };
    } catch (error) {
      this.#failure = { count: this.#failure.count + 1, message: errorMessage(error) };
      log.warn('Could not protect the records; retrying', { error: errorMessage(error) });
    }
  }
}
