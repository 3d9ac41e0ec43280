/**
 * Speeds up the synchronization of logical slots to standbys. A synchronized slot becomes usable
 * only after the primary logs its running transactions (every 15 s) and the standby polls again (up
 * to 30 s later). A failover could occur in that window, so both steps are triggered every few
 * seconds after a slot is created or the primary changes.
 *
 * This module also wakes the postmaster so that it restarts PostgreSQL's slot sync worker. That
 * worker exits if it finds a conflicting slot, such as one left on a former primary. It can be
 * restarted after 10 s, but an idle postmaster takes up to a minute to restart it.
 */
import {
  withLocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { type ServerDetails, type RunningServerReport } from '../../adapters/postgres/observe';
import { signalProcess } from '../../adapters/postgres/processes';
import { IS_STANDBY_SQL, LOG_STANDBY_SNAPSHOT_SQL } from '../../adapters/postgres/sql';

/**
 * How long to keep triggering slot synchronization. This is longer than synchronization takes under
 * a heavy write load.
 */
const ACCELERATION_PERIOD_MS = 60_000;
const TIMEOUT_MS = 3000;

export interface SlotSyncTriggerOptions {
  /**
   * Logs a snapshot of running transactions on the primary, which standbys need to finish
   * synchronizing their slots.
   */
  readonly logSnapshot: () => Promise<void>;
  /** Wakes a standby's postmaster, so that it restarts missing workers. */
  readonly connect: () => Promise<void>;
}

export class SlotSyncTrigger {
  readonly #options: SlotSyncTriggerOptions;
  #slots = '';
  #untilMs = -Infinity;
  #isQueryRunning = false;

  constructor(options: SlotSyncTriggerOptions) {
    this.#options = options;
  }

  /** Triggers slot synchronization in the background, so that the observer is not blocked. */
  triggerSync(
    running: RunningServerReport,
    { logicalSlots, slotCopier, lacksSlotCopier }: ServerDetails,
  ): void {
    if (running.state === 'standby') {
      this.#slots = '';
      // SIGHUP wakes a sleeping process. The only side effect is a configuration reload.
      if (slotCopier != null) signalProcess(slotCopier, 'SIGHUP');
      const hasUpstream = running.receiver?.status === 'streaming';
      if (lacksSlotCopier === true && hasUpstream) this.#runInBackground(this.#options.connect);
      return;
    }
    const slots = logicalSlots.flatMap(({ name, failover }) => (failover ? [name] : [])).join(' ');
    if (slots !== this.#slots) this.#untilMs = performance.now() + ACCELERATION_PERIOD_MS;
    this.#slots = slots;
    if (slots !== '' && performance.now() <= this.#untilMs) {
      this.#runInBackground(this.#options.logSnapshot);
    }
  }

  #runInBackground(query: () => Promise<void>): void {
    if (this.#isQueryRunning) return;
    this.#isQueryRunning = true;
    void query().finally(() => (this.#isQueryRunning = false));
  }
}

/**
 * Logs the running transactions to the WAL, blocking if WAL cannot be written. A failure is
 * harmless, because PostgreSQL also logs these snapshots periodically.
 */
export const logStandbySnapshot = async (address: LocalPostgresAddress): Promise<void> =>
  await queryOnce(address, LOG_STANDBY_SNAPSHOT_SQL);

export const wakePostmaster = async (address: LocalPostgresAddress): Promise<void> =>
  await queryOnce(address, IS_STANDBY_SQL);

/** Runs a query on a separate connection. After a failure, the next observation retries it. */
async function queryOnce(address: LocalPostgresAddress, text: string): Promise<void> {
  try {
    await withLocalConnection(address, (connection) =>
      connection.query(text, { timeoutMs: TIMEOUT_MS }),
    );
  } catch {
    // Ignore the error, because the observer already reports an unresponsive server.
  }
}
