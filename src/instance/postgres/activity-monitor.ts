/** Samples PostgreSQL's statistics for the conditions and the metrics. */
import { measureDatabase, sampleActivity } from '../../adapters/postgres/activity';
import { LocalConnection, withLocalConnection } from '../../adapters/postgres/local-connection';
import { listActivityFindings, listWriters } from '../../core/databases/activity/findings';
import { listLoginNames } from '../../core/databases/activity/logins';
import {
  findFailingSessions,
  findRepeatedCrashes,
  findWaitingCommits,
  type Occurrence,
} from '../../core/databases/activity/recurring';
import { type ActivitySample, type DatabaseStatistics } from '../../core/databases/activity/sample';
import { type PostgresStatistics } from '../../core/reporting/metrics/postgres';
import { type ActivityFinding, type ServerActivity } from '../../core/model/protocol';
import { type InstanceComponent } from '../instance-component';
import { workerInterval } from '../workers/interval';
import { type Worker } from '../workers/worker';
import { getAssignedSettings } from './configuration';
import { StoppedProcesses } from './stopped-processes';
import { RoleSchedule } from './role-schedule';
import { listSessions } from '../../adapters/postgres/sessions';
import { computeTransactionRate, hasNotableSessions } from '../../core/databases/activity/sessions';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type ActionDependencies } from '../action-context';

const POLL_MS = 1000;
const INITIAL_DELAY_MS = workerInterval(2000);
const SAMPLE_INTERVAL_MS = workerInterval(10_000);
/** A new backend needs several times the CPU time for a sample, but shows that logins still work. */
const SAMPLES_PER_CONNECTION = 4;
const SIZE_INTERVAL_MS = 5 * 60_000;
/** A run starts no further measurement of a database's size after this time. */
const SIZE_BUDGET_MS = 200;

export interface ActivityMonitorOptions extends ActionDependencies<
  'log' | 'machine' | 'postgres' | 'state'
> {
  /** Returns what other workers have found. */
  readonly otherFindings: () => readonly ActivityFinding[];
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
  #activity: ServerActivity | null = null;
  #previous: { readonly sample: ActivitySample; readonly atMs: number } | null = null;
  #waitingCommit: { readonly id: string; readonly sinceMs: number } | null = null;
  /** The crashes that are still among the server's interruptions, by ID. */
  #crashes = new Map<string, Occurrence>();
  readonly #schedule: RoleSchedule;
  readonly #stopped: StoppedProcesses;
  readonly #connection: LocalConnection;
  #samples = 0;

  constructor(options: ActivityMonitorOptions) {
    this.#options = options;
    this.#connection = new LocalConnection(options.machine);
    this.#stopped = new StoppedProcesses(options.log);
    this.#schedule = new RoleSchedule(options.postgres, INITIAL_DELAY_MS);
  }

  report(): ReturnType<InstanceComponent['report']> {
    const findings = [
      ...this.#options.otherFindings(),
      ...this.#findFailingSessions(),
      ...(this.#findings ?? []),
    ];
    if (this.#findings === null && findings.length === 0) return {};
    const commitDefaults = this.#previous?.sample.commitDefaults ?? [];
    return {
      findings,
      ...(this.#activity === null ? {} : { activity: this.#activity }),
      ...(commitDefaults.length === 0 ? {} : { commitDefaults }),
    };
  }

  isEnabled(): boolean {
    return this.#schedule.isOpen() && this.#options.state.values.assignment !== null;
  }

  isDue(): boolean {
    return this.#schedule.isDue();
  }

  /** Reads the current sessions with their query text, which must never be part of a report. */
  async inspect(): Promise<ServerActivity> {
    try {
      return await withLocalConnection(this.#options.machine, async (connection) => {
        const transactionsPerSecond = this.#activity?.transactionsPerSecond ?? null;
        return { ...(await listSessions(connection, 'detailed')), transactionsPerSecond };
      });
    } catch (error) {
      throw new OperatingError('transient', 'QueryFailed', errorMessage(error), error);
    }
  }

  async run(): Promise<void> {
    const { state, machine, onSample } = this.#options;
    const [settings, isPrimary] = [getAssignedSettings(state), this.#schedule.role === 'primary'];
    const [writers, { database }] = [listWriters(settings), settings];
    this.#schedule.dueIn(SAMPLE_INTERVAL_MS);
    const connection = this.#connection;
    let isKept = false;
    try {
      const logins = listLoginNames(settings);
      const request = { majorVersion: machine.majorVersion, logins, writers, database };
      const sample = await sampleActivity(connection, request);
      const stopped = await this.#stopped.check(sample.helpers);
      this.#findings = [
        ...stopped,
        ...(isPrimary ? this.#findRecurringProblems(sample) : []),
        ...listActivityFindings(sample, settings, isPrimary),
      ];
      onSample({ sample, sizes: this.#sizes });
      await this.#summarize(connection, sample);
      await this.#measureSizes(connection, sample.databases);
      this.#samples += 1;
      isKept = this.#samples % SAMPLES_PER_CONNECTION !== 0 && this.#hasSpareConnections();
    } finally {
      if (!isKept) connection.close();
    }
  }

  #hasSpareConnections(): boolean {
    const { report } = this.#options.postgres;
    const connections =
      report.state === 'primary' || report.state === 'standby' ? report.connections : undefined;
    return connections !== undefined && connections.used < connections.allowed / 2;
  }

  /** Does not depend on a sample, which may fail for the same reason. */
  #findFailingSessions(): readonly ActivityFinding[] {
    const { state, postgres } = this.#options;
    if (!this.isEnabled() || this.#schedule.role !== 'primary') return [];
    const nowMs = performance.now();
    return listLoginNames(getAssignedSettings(state)).flatMap(
      (role) =>
        findFailingSessions(role, postgres.incidents.listSessionFailures(role), nowMs) ?? [],
    );
  }

  #findRecurringProblems({ waitingCommit: id }: ActivitySample): readonly ActivityFinding[] {
    const { state } = this.#options;
    const nowMs = performance.now();
    if (id !== this.#waitingCommit?.id) {
      this.#waitingCommit = id === null ? null : { id, sinceMs: nowMs };
    }
    const commits = findWaitingCommits(nowMs - (this.#waitingCommit?.sinceMs ?? nowMs));
    // The cluster is shown as unavailable until the next sample.
    if (commits !== null) this.#schedule.dueIn(POLL_MS);
    this.#crashes = new Map(
      state.values.interruptions
        .filter(({ reason }) => reason === 'Crashed' || reason === 'SessionsEnded')
        .map(({ id: key, message }) => [key, this.#crashes.get(key) ?? { atMs: nowMs, message }]),
    );
    return [commits, findRepeatedCrashes([...this.#crashes.values()], nowMs)].filter(
      (finding) => finding !== null,
    );
  }

  async #summarize(connection: LocalConnection, sample: ActivitySample): Promise<void> {
    const current = { sample, atMs: performance.now() };
    const transactionsPerSecond = computeTransactionRate(this.#previous, current);
    this.#previous = current;
    const sessions = hasNotableSessions(sample)
      ? await listSessions(connection, 'brief')
      : { states: sample.sessions, sessions: [] };
    this.#activity = { ...sessions, transactionsPerSecond };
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
