/** Samples PostgreSQL's statistics over a new connection, for the conditions and the metrics. */
import { measureDatabase, sampleActivity } from '../../adapters/postgres/activity';
import {
  LocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import { listActivityFindings, listLoginNames } from '../../core/activity/findings';
import { type DatabaseStatistics } from '../../core/activity/sample';
import { type PostgresStatistics } from '../../core/metrics/postgres';
import { type ActivityFinding, type PostgresReport } from '../../core/protocol';
import { type InstanceComponent } from '../instance-component';
import { type LocalState } from '../local-state';
import { workerInterval } from '../workers/interval';
import { type Worker } from '../workers/worker';
import { getAssignedSettings } from './configuration';

const POLL_MS = 1000;
/** The delay after a start or promotion, which lets more urgent work finish first. */
const INITIAL_DELAY_MS = workerInterval(2000);
const SAMPLE_INTERVAL_MS = workerInterval(10_000);
const SIZE_INTERVAL_MS = 5 * 60_000;
/** A run starts no further measurement of a database's size after this time. */
const SIZE_BUDGET_MS = 200;

export interface ActivityMonitorOptions {
  readonly state: LocalState;
  readonly postgres: { readonly report: PostgresReport };
  readonly machine: LocalPostgresAddress & { readonly majorVersion: number };
  readonly onSample: (statistics: PostgresStatistics) => void;
}

export class ActivityMonitor implements Worker, InstanceComponent {
  readonly name = 'activity';
  readonly intervalMs = POLL_MS;
  readonly maxBackoffMs = SAMPLE_INTERVAL_MS;
  readonly #options: ActivityMonitorOptions;
  readonly #sizes = new Map<string, number>();
  #measuredAtMs = new Map<string, number>();
  #findings: readonly ActivityFinding[] | null = null;
  #role: PostgresReport['state'] = 'stopped';
  #dueAtMs = 0;

  constructor(options: ActivityMonitorOptions) {
    this.#options = options;
  }

  report(): ReturnType<InstanceComponent['report']> {
    return this.#findings === null ? {} : { findings: this.#findings };
  }

  isEnabled(): boolean {
    const {
      postgres: { report },
      state,
    } = this.#options;
    if (report.state !== this.#role) {
      this.#role = report.state;
      this.#dueAtMs = performance.now() + INITIAL_DELAY_MS;
    }
    const isOpen =
      report.state === 'primary' || (report.state === 'standby' && report.isWarm !== true);
    return isOpen && state.values.assignment !== null;
  }

  isDue(): boolean {
    return performance.now() >= this.#dueAtMs;
  }

  async run(): Promise<void> {
    const { state, machine, onSample } = this.#options;
    const [settings, isPrimary] = [getAssignedSettings(state), this.#role === 'primary'];
    const { owner, database } = settings;
    this.#dueAtMs = performance.now() + SAMPLE_INTERVAL_MS;
    const connection = new LocalConnection(machine);
    try {
      const logins = listLoginNames(settings);
      const request = { majorVersion: machine.majorVersion, logins, owner, database };
      const sample = await sampleActivity(connection, request);
      this.#findings = listActivityFindings(sample, settings, isPrimary);
      onSample({ sample, sizes: this.#sizes });
      await this.#measureSizes(connection, sample.databases);
    } finally {
      connection.close();
    }
  }

  async #measureSizes(
    connection: LocalConnection,
    databases: readonly DatabaseStatistics[],
  ): Promise<void> {
    const beganAtMs = performance.now();
    const previous = this.#measuredAtMs;
    this.#measuredAtMs = new Map(
      databases.map(({ name }) => [name, previous.get(name) ?? -Infinity]),
    );
    for (const name of this.#sizes.keys()) {
      if (!this.#measuredAtMs.has(name)) this.#sizes.delete(name);
    }
    for (const [name, atMs] of this.#measuredAtMs) {
      if (performance.now() - beganAtMs > SIZE_BUDGET_MS) return;
      if (beganAtMs - atMs < SIZE_INTERVAL_MS) continue;
      // A measurement that fails is not repeated early, so that it cannot hold up the samples.
      this.#measuredAtMs.set(name, beganAtMs);
      this.#sizes.delete(name);
      const bytes = await measureDatabase(connection, name);
      if (bytes !== null) this.#sizes.set(name, bytes);
    }
  }
}
