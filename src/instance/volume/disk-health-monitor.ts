/** Probes the data disk to detect hangs and I/O errors. The probe does not generate WAL. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Log } from '../../adapters/log';
import { type ProbeError, type WriteProbe } from '../../adapters/write-probe';
import { type Lsn } from '../../core/postgres/lsn';
import { type PostgresReport, type Report } from '../../core/model/protocol';
import { DISK_STALLED_AFTER_MS } from '../../core/swarm/servers/disk-health';
import { type DiskHealth } from '../../core/model/types/storage';
import { type Worker } from '../workers/worker';

export interface DiskHealthMonitorOptions {
  readonly probe: WriteProbe;
  readonly postgres: () => PostgresReport;
  readonly log: Log;
  /** Called when the disk's state changes. */
  readonly onChange: () => void;
}

const PROBE_INTERVAL_MS = 1000;
const TICK_MS = 500;
/**
 * The maximum time that one timer tick can add to the measured stall. A longer gap between ticks
 * means that this process was paused or starved of CPU time.
 */
const MAX_TICK_MS = 1000;
/** The number of consecutive probe errors after which the disk is reported as failing. */
const MAX_ATTEMPTS = 3;
const RETRY_MS = 200;
/**
 * Error codes that indicate a disk failure. `EROFS` is included because a file system can be
 * remounted read-only after an I/O error.
 */
const DISK_ERRORS: readonly string[] = ['EIO', 'EROFS', 'ENXIO', 'ENODEV', 'ESTALE', 'ENOTCONN'];
/**
 * Error codes that indicate a full disk. They do not count as disk failures, because
 * `DiskSpaceMonitor` handles low disk space.
 */
const SPACE_ERRORS: readonly string[] = ['ENOSPC', 'EDQUOT'];

const isDiskError = (error: ProbeError | null): boolean => DISK_ERRORS.includes(error?.code ?? '');

export class DiskHealthMonitor implements Worker {
  readonly name = 'disk-health';
  readonly intervalMs = PROBE_INTERVAL_MS;
  readonly maxBackoffMs = PROBE_INTERVAL_MS;
  readonly #options: DiskHealthMonitorOptions;
  /** The current disk health, or null if it is unknown. */
  #health: Omit<DiskHealth, 'stateAgeMs'> | null = null;
  #sinceMs = 0;
  /** How long the current probe has waited without any progress. */
  #waitedMs = 0;

  constructor(options: DiskHealthMonitorOptions) {
    this.#options = options;
  }

  report(): Pick<Report, 'dataDisk'> {
    if (this.#health === null) return {};
    const isStalled = this.#health.state === 'stalled';
    const stateAgeMs = Math.round(isStalled ? this.#waitedMs : performance.now() - this.#sinceMs);
    return { dataDisk: { ...this.#health, stateAgeMs } };
  }

  async run(): Promise<void> {
    const error = await this.#probeWhileTiming().catch((cause: unknown) => {
      this.#setHealth(null);
      throw cause;
    });
    if (error === null || SPACE_ERRORS.includes(error.code)) {
      this.#setHealth({ state: 'ok' });
      return;
    }
    // Other errors, such as too many open files, reveal nothing about the disk.
    this.#setHealth(isDiskError(error) ? { state: 'failing', error: error.message } : null);
    throw new Error(`could not write to the data volume: ${error.message}`);
  }

  async #probeWhileTiming(): Promise<ProbeError | null> {
    const timer = this.#startStallTimer();
    try {
      for (let attempt = 1; ; attempt += 1) {
        const error = await this.#options.probe();
        if (!isDiskError(error) || attempt === MAX_ATTEMPTS) return error;
        await sleep(RETRY_MS);
      }
    } finally {
      clearInterval(timer);
    }
  }

  /**
   * Starts a timer that reports the disk as stalled if the probe takes too long. The wait time is
   * reset whenever PostgreSQL flushes WAL, so that an overloaded disk is not mistaken for a hung
   * one.
   */
  #startStallTimer(): NodeJS.Timeout {
    this.#waitedMs = 0;
    let lastTickMs = performance.now();
    let lastLsn = flushedLsn(this.#options.postgres());
    return setInterval(() => {
      const nowMs = performance.now();
      const lsn = flushedLsn(this.#options.postgres()) ?? lastLsn;
      const hasProgressed = lastLsn !== null && lsn !== lastLsn;
      const tickMs = Math.min(nowMs - lastTickMs, MAX_TICK_MS);
      this.#waitedMs = hasProgressed ? 0 : this.#waitedMs + tickMs;
      lastTickMs = nowMs;
      lastLsn = lsn;
      // Only a successful probe clears an I/O error.
      if (this.#health?.state === 'failing') return;
      if (hasProgressed) this.#setHealth({ state: 'ok' });
      else if (this.#waitedMs >= DISK_STALLED_AFTER_MS) this.#setHealth({ state: 'stalled' });
    }, TICK_MS).unref();
  }

  #setHealth(health: Omit<DiskHealth, 'stateAgeMs'> | null): void {
    const { log, onChange } = this.#options;
    const before = this.#health?.state;
    this.#health = health;
    if (health?.state === before) return;
    this.#sinceMs = performance.now();
    if (health?.state === 'stalled') log.error('The data disk has stalled');
    if (health?.state === 'ok' && before !== undefined) log.info('The data disk has recovered');
    onChange();
  }
}

function flushedLsn(report: PostgresReport): Lsn | null {
  if (report.state === 'primary') return report.lsn;
  return report.state === 'standby' ? report.receivedLsn : null;
}
