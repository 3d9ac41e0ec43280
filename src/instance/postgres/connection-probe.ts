/**
 * Opens a new connection every few seconds, and kills a postmaster that has hung. Existing sessions,
 * including the observer's, keep working without the postmaster, so they do not reveal that fault.
 */
import { setTimeout as sleep } from 'node:timers/promises';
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
import { type ActionDependencies } from '../action-context';
import { type PostmasterRun } from './postmaster-run';

const PROBE_INTERVAL_MS = 3000;
const ANSWER_TIMEOUT_MS = 3000;

type Dependencies = ActionDependencies<'directory' | 'machine' | 'postgres'>;

interface ProbeResults {
  /** The consecutive probes that were not answered. */
  readonly unanswered: readonly UnansweredProbe[];
  readonly isCatalogLocked: boolean;
}

export class ConnectionProbe implements Worker, InstanceComponent {
  readonly name = 'connection-probe';
  readonly #dependencies: Dependencies;
  #latest: (ProbeResults & { readonly run: PostmasterRun }) | null = null;

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
  }

  get intervalMs(): number {
    return this.#results.unanswered.length === 0 ? PROBE_INTERVAL_MS : 0;
  }

  report(): ReturnType<InstanceComponent['report']> {
    const { unanswered } = this.#results;
    return unanswered.length < PROBES_UNTIL_REPORTED ? {} : { areConnectionsHanging: true };
  }

  findings(): readonly ActivityFinding[] {
    return this.#results.isCatalogLocked ? [CATALOG_LOCKED] : [];
  }

  isEnabled(): boolean {
    return this.#dependencies.postgres.run?.runningPid != null;
  }

  async run(): Promise<void> {
    const { directory, machine, postgres } = this.#dependencies;
    const { run } = postgres;
    const pid = run?.runningPid ?? null;
    if (run === null || pid === null) return;
    const [before, beganAtMs] = [this.#results, performance.now()];
    if (await answersConnections(machine, ANSWER_TIMEOUT_MS)) {
      const isCatalogLocked =
        run.report.state === 'unknown' && (await findWaitingLogins(directory)).length > 0;
      this.#latest = { run, unanswered: [], isCatalogLocked };
      await run.completeForeignShutdown();
      return;
    }
    // A full queue fails at once, and must not make the probes count faster.
    await sleep(Math.max(0, beganAtMs + ANSWER_TIMEOUT_MS - performance.now()), undefined, {
      ref: false,
    });
    const unanswered = [...before.unanswered, await readScheduling(pid)].slice(-PROBES_UNTIL_HUNG);
    this.#latest = { ...before, run, unanswered };
    if (run.runningPid !== null && isProcessHung(unanswered)) await run.killHung();
  }

  /** The results apply only while the postmaster that was probed is running. */
  get #results(): ProbeResults {
    const latest = this.#latest;
    return latest?.run.runningPid == null ? { unanswered: [], isCatalogLocked: false } : latest;
  }
}
