/**
 * Opens a new connection every few seconds, and kills a postmaster that has hung. Existing sessions,
 * including the observer's, keep working without the postmaster, so they do not reveal that fault.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type LocalPostgresAddress } from '../../adapters/postgres/local-connection';
import { answersConnections, readScheduling } from '../../adapters/postgres/probe';
import {
  isProcessHung,
  PROBES_UNTIL_HUNG,
  PROBES_UNTIL_REPORTED,
  type UnansweredProbe,
} from '../../core/databases/activity/hang';
import { findWaitingLogins } from '../../adapters/postgres/processes';
import { CATALOG_LOCKED } from '../../core/databases/activity/logins';
import { type ActivityFinding } from '../../core/model/protocol';
import { type InstanceComponent } from '../instance-component';
import { type Worker } from '../workers/worker';
import { type LocalPostgres } from './local-postgres';

const PROBE_INTERVAL_MS = 3000;
const ANSWER_TIMEOUT_MS = 3000;

type ProbedPostgres = Pick<
  LocalPostgres,
  'runningPid' | 'killHung' | 'completeForeignShutdown' | 'report'
>;

export class ConnectionProbe implements Worker, InstanceComponent {
  readonly name = 'connection-probe';
  readonly #postgres: ProbedPostgres;
  readonly #address: LocalPostgresAddress;
  readonly #directory: string;
  #isCatalogLocked = false;
  /** The consecutive unanswered probes of the postmaster with this PID. */
  #unanswered: { readonly pid: number; readonly probes: readonly UnansweredProbe[] } | null = null;

  constructor(postgres: ProbedPostgres, address: LocalPostgresAddress, directory: string) {
    this.#directory = directory;
    this.#postgres = postgres;
    this.#address = address;
  }

  get intervalMs(): number {
    return this.#probes.length === 0 ? PROBE_INTERVAL_MS : 0;
  }

  report(): ReturnType<InstanceComponent['report']> {
    return this.#probes.length < PROBES_UNTIL_REPORTED ? {} : { areConnectionsHanging: true };
  }

  findings(): readonly ActivityFinding[] {
    return this.#isCatalogLocked && this.isEnabled() ? [CATALOG_LOCKED] : [];
  }

  isEnabled(): boolean {
    return this.#postgres.runningPid !== null;
  }

  async run(): Promise<void> {
    const pid = this.#postgres.runningPid;
    if (pid === null) return;
    const beganAtMs = performance.now();
    if (await answersConnections(this.#address, ANSWER_TIMEOUT_MS)) {
      this.#unanswered = null;
      this.#isCatalogLocked =
        this.#postgres.report.state === 'unknown' &&
        (await findWaitingLogins(this.#directory)).length > 0;
      await this.#postgres.completeForeignShutdown();
      return;
    }
    // A full queue fails at once, and must not make the probes count faster.
    await sleep(Math.max(0, beganAtMs + ANSWER_TIMEOUT_MS - performance.now()), undefined, {
      ref: false,
    });
    const probe = await readScheduling(pid);
    if (pid !== this.#postgres.runningPid) return;
    this.#unanswered = { pid, probes: [...this.#probes, probe].slice(-PROBES_UNTIL_HUNG) };
    if (isProcessHung(this.#probes)) await this.#postgres.killHung();
  }

  get #probes(): readonly UnansweredProbe[] {
    const { pid, probes = [] } = this.#unanswered ?? {};
    return pid === this.#postgres.runningPid ? probes : [];
  }
}
