/**
 * Looks into the databases when PostgreSQL has been started, perhaps by another image, when its role
 * has changed, and once in a while.
 */
import { lookIntoDatabases } from '../../adapters/postgres/contents';
import { type LocalAddress } from '../../adapters/postgres/local-connection';
import { type PostgresReport } from '../../core/protocol';
import { type LocalState } from '../local-state';
import { type Worker, type WorkerRun } from '../workers/worker';

const POLL_MS = 1000;
/** There is other work to be done right after a start or a promotion. */
const SETTLES_MS = 5000;
const LOOK_EVERY_MS = 60_000;
/** Somebody is about to put it right, and wants to see that it is. */
const REPAIR_LOOK_EVERY_MS = 10_000;
/** A look at many databases, or on a busy machine, takes a tenth of the time at most. */
const SHARE = 10;

export interface ContentsWatchOptions {
  readonly state: LocalState;
  readonly postgres: { readonly report: PostgresReport };
  readonly address: LocalAddress;
}

export class ContentsWatch implements Worker {
  readonly name = 'database-contents';
  readonly intervalMs = POLL_MS;
  readonly maxBackoffMs = LOOK_EVERY_MS;
  readonly #options: ContentsWatchOptions;
  #role: PostgresReport['state'] = 'stopped';
  #dueAtMs = 0;

  constructor(options: ContentsWatchOptions) {
    this.#options = options;
  }

  isEnabled(): boolean {
    const { report } = this.#options.postgres;
    if (report.state !== this.#role) {
      this.#role = report.state;
      this.#dueAtMs = performance.now() + SETTLES_MS;
    }
    return report.state === 'primary' || (report.state === 'standby' && report.isWarm !== true);
  }

  isDue(): boolean {
    return performance.now() >= this.#dueAtMs;
  }

  async run({ progress }: WorkerRun): Promise<void> {
    const { state, address } = this.#options;
    const [role, beganAtMs] = [this.#role, performance.now()];
    const contents = await lookIntoDatabases(address, progress);
    state.set({ contents });
    if (role !== this.#role) return;
    const nowMs = performance.now();
    const everyMs = contents.collations.length > 0 ? REPAIR_LOOK_EVERY_MS : LOOK_EVERY_MS;
    this.#dueAtMs = nowMs + Math.max(everyMs, SHARE * (nowMs - beganAtMs));
  }
}
