/**
 * Verifies all pages of this server once a week, at a limited rate. PostgreSQL notices damage only in
 * pages that it reads, and `pg_checksums` needs a stopped server. The position and the damaged pages
 * are kept in the data directory, so that they survive a restart. So are the pages that PostgreSQL
 * has found, because a crash resets its own count.
 */
import { endianness } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { checkPages, listRelationFiles } from '../../adapters/postgres/data-pages';
import { withLocalConnection } from '../../adapters/postgres/local-connection';
import { errorMessage } from '../../core/base/errors';
import { PAGE_BYTES } from '../../core/postgres/page-checksum';
import { type ActivityFinding } from '../../core/model/protocol';
import { workerInterval } from '../workers/interval';
import { type Worker, type WorkerRunContext } from '../workers/worker';
import { RoleSchedule } from './role-schedule';
import { describeDamagedPages, type PageAddress } from '../../core/databases/activity/corruption';
import { PAGE_CHECK, type PageCheckState } from '../../adapters/stored/page-check';
import { type ActionDependencies } from '../action-context';

const FIRST_PASS_AFTER_MS = 3_600_000;
const BETWEEN_PASSES_MS = 7 * 24 * 3_600_000;
const BYTES_PER_MS = (8 * 1024 ** 2) / 1000;
const PAGES_PER_READ = 32;
/** A run ends after this time, and stores its position. */
const PAUSE_MS = 1000;
const IDLE_POLL_MS = workerInterval(4000);
const RUN_MS = 60_000;
const RECHECK_INTERVAL_MS = workerInterval(30_000);
const MAX_DAMAGED_PAGES = 20;
const START: PageAddress = { file: '', page: 0 };

/** A server that was built with other sizes, or that has no checksums, cannot be checked. */
const IS_CHECKABLE = `select where current_setting('data_checksums') = 'on'
  and current_setting('block_size') = '${PAGE_BYTES}' and current_setting('segment_size') = '1GB'`;

type Dependencies = ActionDependencies<'directory' | 'log' | 'machine' | 'postgres'>;

export class PageChecker implements Worker {
  readonly name = 'page-check';
  readonly #options: Dependencies;
  readonly #schedule: RoleSchedule;
  readonly #buffer = Buffer.alloc(PAGES_PER_READ * PAGE_BYTES);
  #state: PageCheckState | null = null;

  constructor(options: Dependencies) {
    this.#options = options;
    this.#schedule = new RoleSchedule(options.postgres, 0);
  }

  get intervalMs(): number {
    return this.#schedule.isDue() ? PAUSE_MS : IDLE_POLL_MS;
  }

  findings(): readonly ActivityFinding[] {
    return describeDamagedPages(this.#state?.damaged ?? []);
  }

  isEnabled(): boolean {
    // Known damage must be in the first report, before the server can be chosen as the primary.
    return this.#schedule.isOpen() || this.#state === null;
  }

  isDue(): boolean {
    return this.#schedule.isDue() || this.#options.postgres.incidents.hasSuspectPages;
  }

  async run(run: WorkerRunContext): Promise<void> {
    const before = (this.#state ??= await this.#load());
    if (!this.isEnabled()) return;
    const rechecked = await this.#addSuspects(await this.#recheck(before));
    // A change is stored first, because a part of a pass takes a minute.
    const isPassDue = rechecked === before && Date.now() >= before.dueAtMs;
    const after = isPassDue ? await this.#continue(before, run) : rechecked;
    this.#state = after;
    this.#schedule.dueIn(Date.now() < after.dueAtMs ? RECHECK_INTERVAL_MS : 0);
    if (after === before || !this.isEnabled()) return;
    await PAGE_CHECK.write(this.#options.directory, after);
  }

  async #load(): Promise<PageCheckState> {
    const { directory, log } = this.#options;
    try {
      const state = await PAGE_CHECK.read(directory);
      return state === null
        ? { dueAtMs: Date.now() + FIRST_PASS_AFTER_MS, next: START, damaged: [] }
        : { ...state, dueAtMs: Math.min(state.dueAtMs, Date.now() + BETWEEN_PASSES_MS) };
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      log.warn(`Ignoring the damaged file ${PAGE_CHECK.name}`, { error: errorMessage(error) });
      return { dueAtMs: 0, next: START, damaged: [] };
    }
  }

  /** Forgets the pages that have been repaired. If the list was full, a new pass finds the rest. */
  async #recheck(state: PageCheckState): Promise<PageCheckState> {
    const page = this.#buffer.subarray(0, PAGE_BYTES);
    const damaged: PageAddress[] = [];
    for (const address of state.damaged) {
      damaged.push(...(await checkPages(this.#options.directory, address, page)).damaged);
    }
    if (damaged.length === state.damaged.length) return state;
    const wasFull = state.damaged.length === MAX_DAMAGED_PAGES;
    return wasFull ? { dueAtMs: 0, next: START, damaged } : { ...state, damaged };
  }

  async #addSuspects(state: PageCheckState): Promise<PageCheckState> {
    const { postgres, directory } = this.#options;
    if (!postgres.incidents.hasSuspectPages) return state;
    const isCheckable = await this.#isCheckable();
    const damaged = [...state.damaged];
    for (const suspect of postgres.incidents.takeSuspectPages()) {
      const isKnown = damaged.some(
        ({ file, page }) => file === suspect.file && page === suspect.page,
      );
      if (!isCheckable || isKnown || damaged.length === MAX_DAMAGED_PAGES) continue;
      damaged.push(
        ...(await checkPages(directory, suspect, this.#buffer.subarray(0, PAGE_BYTES))).damaged,
      );
    }
    return damaged.length === state.damaged.length ? state : { ...state, damaged };
  }

  async #continue(state: PageCheckState, run: WorkerRunContext): Promise<PageCheckState> {
    const { directory, machine, log } = this.#options;
    const finished = (damaged: readonly PageAddress[]): PageCheckState => ({
      dueAtMs: Date.now() + BETWEEN_PASSES_MS,
      next: START,
      damaged,
    });
    if (!(await this.#isCheckable())) return finished([]);
    const [untilMs, role] = [performance.now() + RUN_MS, this.#schedule.role];
    const found = new Map(state.damaged.map((each) => [JSON.stringify(each), each]));
    const damaged = (): readonly PageAddress[] => [...found.values()];
    for await (const file of listRelationFiles(directory, machine.majorVersion, state.next.file)) {
      let page = file === state.next.file ? state.next.page : 0;
      for (let count = PAGES_PER_READ; count === PAGES_PER_READ; page += count) {
        const checked = await checkPages(directory, { file, page }, this.#buffer);
        // The files of a server that has stopped may be torn, or in the middle of a rewind.
        const hasStopped = this.#options.postgres.report.state !== role;
        if (hasStopped || performance.now() > untilMs) {
          return { ...state, next: { file, page }, damaged: damaged() };
        }
        for (const address of checked.damaged) {
          if (found.size < MAX_DAMAGED_PAGES) found.set(JSON.stringify(address), address);
        }
        count = checked.count;
        run.progress();
        await sleep((count * PAGE_BYTES) / BYTES_PER_MS, undefined, { signal: run.signal });
      }
    }
    log.log(found.size === 0 ? 'info' : 'error', 'Verified all pages', { damaged: damaged() });
    return finished(damaged());
  }

  async #isCheckable(): Promise<boolean> {
    return await withLocalConnection(this.#options.machine, async (connection) => {
      const rows = await connection.query(IS_CHECKABLE, { timeoutMs: 10_000 });
      return rows.length > 0 && endianness() === 'LE';
    });
  }
}
