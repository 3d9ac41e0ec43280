/** Keeps the load of a file in the state record while it runs, so that other operations wait for it. */
import { randomBytes } from 'node:crypto';
import { FILE_LOAD_ID_PREFIX } from '../../core/databases/dump-file/previous';
import { FILE_LOAD_RENEWAL_MS } from '../../core/backups/load';
import { errorMessage } from '../../core/base/errors';
import { findOperationBlocker } from '../../core/availability/operations/active';
import { buildClusterView } from '../../core/reconcile/build-view';
import { type ClusterState } from '../../core/model/state';
import { findCancellation } from '../../core/reconcile/transitions/cancellation';
import {
  findFileLoad,
  recordFileLoad,
  removeFileLoad,
} from '../../core/reconcile/transitions/file-loads';
import { loadCluster } from '../cluster';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { submitRequest } from '../submit-request';
import { createProgressPrinter } from '../text/progress';
import { pauseOrFail } from '../pause';

const POLL_INTERVAL_MS = 1000;

export class FileLoadRegistration {
  readonly #ports: CliPorts;
  readonly #cluster: string;
  readonly id: string;
  #hasBegun = false;
  #cancellation: string | null = null;
  #timer: NodeJS.Timeout | undefined;
  #renewal: Promise<void> = Promise.resolve();

  constructor(ports: CliPorts, cluster: string) {
    this.#ports = ports;
    this.#cluster = cluster;
    this.id = `${FILE_LOAD_ID_PREFIX}${ports.now().getTime().toString(36)}${randomBytes(2).toString('hex')}`;
  }

  /** Records the load, and waits until the table of conflicts lets it begin. */
  async begin(seconds: number, message?: string): Promise<void> {
    const ports = this.#ports;
    await submitRequest(ports, this.#cluster, {
      verb: 'load',
      message: message ?? `${ports.user} requested that a file be loaded`,
      operation: { kind: 'fileLoad' },
      grant: (state) => this.#withEntry(state),
    });
    this.#timer = setInterval(() => this.#renewInBackground(), FILE_LOAD_RENEWAL_MS);
    const show = createProgressPrinter(ports);
    const startedMs = ports.clock.monotonicMs();
    for (let why = await this.#tryToBegin(); why !== null; why = await this.#tryToBegin()) {
      show(`the load is waiting because ${why}`);
      if (ports.clock.monotonicMs() - startedMs >= seconds * 1000) {
        throw createCommandError(
          'NotReachedInTime',
          `timed out after ${seconds} s, because ${why}`,
        );
      }
      await pauseOrFail(ports, POLL_INTERVAL_MS, 'interrupted');
    }
  }

  /** Renews the entry, and throws if the load has been cancelled. */
  async renew(): Promise<void> {
    await this.#write(null, (state) => this.#withEntry(state));
    this.throwIfCancelled();
  }

  /** Throws if the latest renewal found that the load has been cancelled. */
  throwIfCancelled(): void {
    if (this.#cancellation === null) return;
    throw createCommandError('Cancelled', `the load was cancelled, because ${this.#cancellation}`);
  }

  /** A failure is only reported, because the entry expires. */
  async end(result: string): Promise<void> {
    clearInterval(this.#timer);
    await this.#renewal;
    await this.#write(result, (state) => removeFileLoad(state, this.id)).catch((error: unknown) => {
      this.#ports.output.note(`Could not record the end of the load: ${errorMessage(error)}`);
    });
  }

  /** Returns why the load must wait, or null if it has begun. */
  async #tryToBegin(): Promise<string | null> {
    const { situation } = await loadCluster(this.#ports, this.#cluster);
    const findBlocker = (state: ClusterState): string | null =>
      findOperationBlocker(buildClusterView({ ...situation, state }, state), 'fileLoad');
    const { after } = await submitRequest(this.#ports, this.#cluster, {
      verb: 'load',
      message: null,
      grant: (state) => {
        this.#cancellation = findCancellation(state, 'fileLoad', this.id);
        return findBlocker(state) === null ? this.#withEntry(state, true) : state;
      },
    });
    this.throwIfCancelled();
    this.#hasBegun = findFileLoad(after, this.id)?.hasBegun === true;
    return this.#hasBegun ? null : findBlocker(after);
  }

  /** An entry that has expired is added again, because the swap itself detects a new primary. */
  #withEntry(state: ClusterState, begins = false): ClusterState {
    const { id } = this;
    this.#cancellation = findCancellation(state, 'fileLoad', id);
    if (this.#cancellation !== null) return state;
    const hasBegun = begins || (findFileLoad(state, id)?.hasBegun ?? this.#hasBegun);
    return recordFileLoad(state, { id, by: this.#ports.user, hasBegun });
  }

  #renewInBackground(): void {
    this.#renewal = this.#renewal
      .then(async () => await this.#write(null, (state) => this.#withEntry(state)))
      .catch((error: unknown) => {
        this.#ports.output.note(
          `Could not renew the load's entry; retrying: ${errorMessage(error)}`,
        );
      });
  }

  async #write(
    message: string | null,
    grant: (state: ClusterState) => ClusterState,
  ): Promise<void> {
    await submitRequest(this.#ports, this.#cluster, { verb: 'load', message, grant });
  }
}
