/**
 * Runs on an idle server and reports whether it can access the active server's data on shared
 * storage.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { OperatingError } from '../../core/base/errors';
import {
  type Report,
  type SharedStorageReport,
  type AssignedTask,
} from '../../core/model/protocol';
import { supportsReflinks } from '../backup/copy-files';
import { type InstanceComponent, type AssignmentUpdate } from '../instance-component';
import { dataDirectory, spoolDirectoryPath } from '../volume/volume';
import { measureDataDirectorySize } from './copy-idle-directory';
import { type SupervisedWorker } from '../workers/supervised-worker';
import { type WorkerSupervisor } from '../workers/supervisor';
import { VOLUME_TAG } from '../../adapters/stored/volume-tag';

const CHECK_INTERVAL_MS = 5000;
/**
 * How often the data directory's size is measured. The interval is long because measuring many
 * files is slow.
 */
const MEASURE_EVERY_MS = 10 * 60_000;

export interface SharedStorageMonitorOptions {
  readonly sharedFolder: string;
  readonly dataVolume: string;
  readonly supervisor: WorkerSupervisor;
  readonly onChange: () => void;
}

export class SharedStorageMonitor implements InstanceComponent {
  readonly #options: SharedStorageMonitorOptions;
  #lastReport: SharedStorageReport | null = null;
  #holder: string | null = null;
  #measuredMs = -Infinity;
  readonly #worker: SupervisedWorker;

  constructor(options: SharedStorageMonitorOptions) {
    this.#options = options;
    this.#worker = options.supervisor.start({
      name: 'shared-storage',
      intervalMs: CHECK_INTERVAL_MS,
      maxBackoffMs: CHECK_INTERVAL_MS,
      stallAfterMs: MEASURE_EVERY_MS,
      isEnabled: () => this.#holder !== null,
      run: () => this.#inspect(),
    });
  }

  report(): Pick<Report, 'shared'> {
    return this.#lastReport === null ? {} : { shared: this.#lastReport };
  }

  follow({ assignment: { task } }: AssignmentUpdate): void {
    const holder = holderIn(task);
    if (holder === this.#holder) return;
    this.#holder = holder;
    if (holder === null) this.#lastReport = null;
    this.#worker.wake();
  }

  async #inspect(): Promise<void> {
    const holder = this.#holder;
    if (holder === null) return;
    try {
      this.#record(holder, await this.#observe(holder));
    } catch (error) {
      this.#measuredMs = -Infinity;
      this.#record(holder, NOTHING);
      throw error;
    }
  }

  #record(holder: string, report: SharedStorageReport): void {
    if (holder !== this.#holder) return;
    const isNew = JSON.stringify(report) !== JSON.stringify(this.#lastReport);
    this.#lastReport = report;
    if (isNew) this.#options.onChange();
  }

  async #observe(holder: string): Promise<SharedStorageReport> {
    const { sharedFolder, dataVolume } = this.#options;
    const volume = join(sharedFolder, holder);
    const { volumeId } = (await VOLUME_TAG.read(volume)) ?? {};
    if (volumeId === undefined) return NOTHING;
    const isMeasured = performance.now() - this.#measuredMs < MEASURE_EVERY_MS;
    if (this.#lastReport !== null && isMeasured) return { ...this.#lastReport, volumeId };
    this.#measuredMs = performance.now();
    // Use a subdirectory, because other components keep files in the spool.
    const probes = join(spoolDirectoryPath(dataVolume), 'probe');
    await mkdir(probes, { recursive: true, mode: 0o700 });
    const hasReflinks = await supportsReflinks(join(volume, VOLUME_TAG.name), probes).finally(() =>
      rm(probes, { recursive: true }),
    );
    const known = { volumeId, canClone: hasReflinks };
    try {
      return { ...known, ...(await measureDataDirectorySize(dataDirectory(volume))) };
    } catch (error) {
      // Report a problem only if the directory is unsuitable for copying. Other errors are
      // expected, because the running server creates and deletes files during the measurement.
      const isRefused = error instanceof OperatingError && error.kind === 'refused';
      return { ...known, bytes: 0, ...(isRefused ? { problem: error.message } : {}) };
    }
  }
}

const NOTHING: SharedStorageReport = { volumeId: null, canClone: false, bytes: 0 };

const holderIn = (task: AssignedTask): string | null => (task.kind === 'idle' ? task.holder : null);
