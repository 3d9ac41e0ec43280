/** Reads the state of a stopped server from its data directory. */
import { join } from 'node:path';
import {
  readControlDataWithEndLsn,
  readControlFileVersion,
} from '../../adapters/postgres/control-data';
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import { readStandbyControlData } from '../../adapters/postgres/standby-timeline';
import { countWalBytesAfterLsn } from '../../adapters/postgres/wal-end';
import { type ControlData, type PostgresReport } from '../../core/model/protocol';
import { hasPostgresData, hasStandbySignal, hasBackupLabel } from './data-directory';

export interface StoppedServerOptions {
  /** The data directory. */
  readonly directory: string;
  readonly binDirectory: string;
  /** Returns the timeline on which a stopped standby has run as a primary without pgswarm, if it has. */
  readonly findManualTimeline?: (control: ControlData) => Promise<number | undefined>;
}

export type StoppedReport = Extract<PostgresReport, { state: 'stopped' }>;

export class StoppedServer {
  /** Null during an inspection and if the control data is unreadable. The state is then unknown. */
  report: StoppedReport | null = { state: 'stopped', control: null, standbySignal: false };
  isUnreadable = false;
  /** False if the data directory is a fresh copy that has never been started. */
  hasRun = false;
  readonly #options: StoppedServerOptions;
  #inspectedVersion: bigint | null = null;

  constructor(options: StoppedServerOptions) {
    this.#options = options;
  }

  /** Whether the control file has changed since the last inspection. */
  async hasChanged(): Promise<boolean> {
    return (await readControlFileVersion(this.#options.directory)) !== this.#inspectedVersion;
  }

  /** `onFreshCopy` is called if the data directory has never been started. */
  async inspect(onFreshCopy: () => void): Promise<void> {
    const { directory, binDirectory, findManualTimeline } = this.#options;
    this.report = null;
    this.isUnreadable = false;
    try {
      this.#inspectedVersion = await readControlFileVersion(directory);
      const standbySignal = await hasStandbySignal(directory);
      this.hasRun = !(await hasBackupLabel(directory));
      if (!this.hasRun) onFreshCopy();
      const read =
        standbySignal && this.hasRun ? readStandbyControlData : readControlDataWithEndLsn;
      const control = (await hasPostgresData(directory))
        ? await read(directory, binDirectory)
        : null;
      const manualTimeline = control === null ? undefined : await findManualTimeline?.(control);
      // Putting `standby.signal` back does not make such a server a standby again.
      const role =
        manualTimeline === undefined ? { standbySignal } : { standbySignal: false, manualTimeline };
      this.report = { state: 'stopped', control, ...role };
    } catch (error) {
      this.isUnreadable = true;
      throw explainPostgresFailure(
        error,
        "could not determine PostgreSQL's final LSN from pg_control and the WAL",
        'ControlDataUnreadable',
      );
    }
  }

  /** The amount of WAL that crash recovery will replay. Null after a clean shutdown or if unknown. */
  async countBytesToRecover(): Promise<number | null> {
    const control = this.report?.control ?? null;
    if (control === null || control.clusterState.startsWith('shut down')) return null;
    const walDirectory = join(this.#options.directory, 'pg_wal');
    return await countWalBytesAfterLsn(walDirectory, control.checkpointLsn);
  }
}
