/** Prevents the WAL summarizer from delaying a promotion or retaining WAL indefinitely. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { signalProcess } from '../../adapters/postgres/processes';
import { WAL_SUMMARIZER_STATE_SQL } from '../../adapters/postgres/sql';
import { type Log } from '../../adapters/log';
import { errorMessage } from '../../core/base/errors';
import { renderWalSummaryConfig, WAL_SUMMARY_CONFIG_FILE } from '../../core/databases/settings';
import {
  isSummarizerStuck,
  isSummarizerCaughtUp,
  canStartSummarizer,
  type WalSummarizerState,
} from '../../core/postgres/summaries';
import { type LocalPostgres } from './local-postgres';
import { waitForSetting } from './server-waits';
import { type Worker } from '../workers/worker';

export interface WalSummarizerControllerOptions {
  readonly directory: string;
  readonly machine: { readonly majorVersion: number };
  readonly postgres: Pick<LocalPostgres, 'connection' | 'report' | 'reload'>;
  readonly log: Log;
}

/** The first PostgreSQL version with WAL summaries. */
const FIRST_VERSION = 17;
const WATCH_EVERY_MS = 10_000;
const QUERY_MAX_MS = 2000;
/** How long a promotion may wait for the summarizer to catch up. */
const CATCH_UP_MAX_MS = 100;
const CATCH_UP_POLL_MS = 5;
const WAKE_EVERY_MS = 20;
const STAY_AWAKE_EVERY_MS = 100;
/**
 * How long to keep signalling the summarizer. The time is limited because its PID could eventually
 * be reused.
 */
const STAY_AWAKE_MAX_MS = 10_000;

export class WalSummarizerController implements Worker {
  readonly name = 'wal-summaries';
  readonly intervalMs = WATCH_EVERY_MS;
  readonly #options: WalSummarizerControllerOptions;
  #isPromoting = false;
  /** A promotion invalidates the state that the worker has read, because it adds a timeline. */
  #isStateCurrent = false;
  /** A reload is asynchronous, so a summarizer that was just enabled can still be reported as off. */
  #mayBeStarting = false;
  #before: WalSummarizerState | null = null;
  #wakeTimer: NodeJS.Timeout | null = null;

  constructor(options: WalSummarizerControllerOptions) {
    this.#options = options;
  }

  /**
   * Signals the WAL summarizer repeatedly ahead of a possible promotion, to keep its backlog small.
   */
  async setKeepAwake(isWanted: boolean): Promise<void> {
    this.#stopWaking();
    if (!isWanted || !this.#hasSummaries) return;
    const { pid } = await this.#queryStatus();
    const untilMs = performance.now() + STAY_AWAKE_MAX_MS;
    this.#wakeTimer = setInterval(() => {
      if (performance.now() < untilMs) wake(pid);
      else this.#stopWaking();
    }, STAY_AWAKE_EVERY_MS).unref();
  }

  #stopWaking(): void {
    if (this.#wakeTimer !== null) clearInterval(this.#wakeTimer);
    this.#wakeTimer = null;
  }

  /**
   * Runs `promote` while repeatedly signalling the WAL summarizer. Disables the summarizer if it
   * cannot catch up.
   */
  async whilePromoting(promote: () => Promise<void>): Promise<void> {
    this.#isPromoting = true;
    this.#isStateCurrent = false;
    this.#stopWaking();
    const pid = await this.#prepare().catch((error: unknown) => {
      this.#options.log.warn('Could not query the WAL summarizer', { error: errorMessage(error) });
      return null;
    });
    const waking = setInterval(() => wake(pid), WAKE_EVERY_MS);
    try {
      await promote();
    } finally {
      clearInterval(waking);
      this.#isPromoting = false;
    }
  }

  get #hasSummaries(): boolean {
    return this.#options.machine.majorVersion >= FIRST_VERSION;
  }

  /** Returns the PID to wake, or null if the promotion will not wait for a summarizer. */
  async #prepare(): Promise<number | null> {
    if (!this.#hasSummaries) return null;
    const deadlineMs = performance.now() + CATCH_UP_MAX_MS;
    for (;;) {
      const summarizer = await this.#queryStatus();
      if (!summarizer.isOn && !this.#mayBeStarting) return null;
      if (isSummarizerCaughtUp(summarizer)) return summarizer.pid;
      if (performance.now() > deadlineMs) break;
      wake(summarizer.pid);
      await sleep(CATCH_UP_POLL_MS);
    }
    await this.#disable('the WAL summarizer is lagging and would delay the promotion');
    return null;
  }

  isEnabled(): boolean {
    if (!this.#hasSummaries || this.#isPromoting) return false;
    const { report } = this.#options.postgres;
    return report.state === 'primary' || (report.state === 'standby' && report.isWarm !== true);
  }

  async run(): Promise<void> {
    if (this.#isPromoting) return;
    this.#isStateCurrent = true;
    this.#mayBeStarting = false;
    const [before, now] = [this.#before, await this.#queryStatus()];
    wake(now.pid);
    if (before !== null && isSummarizerStuck(before, now)) {
      await this.#disable('the WAL summarizer has stalled');
    } else if (!now.isOn && canStartSummarizer(now)) await this.#enable();
    this.#before = now;
  }

  async #queryStatus(): Promise<WalSummarizerState> {
    const { connection } = this.#options.postgres;
    const [row] = await connection.query<WalSummarizerState>(WAL_SUMMARIZER_STATE_SQL, {
      timeoutMs: QUERY_MAX_MS,
    });
    if (row === undefined) throw new Error('the WAL summarizer status query returned no rows');
    return row;
  }

  /**
   * Disables summarization. Every process sees the new setting before it learns of the promotion.
   */
  async #disable(because: string): Promise<void> {
    const { directory, log, postgres } = this.#options;
    log.warn('WAL summarization is temporarily disabled; the next backup must be a full backup', {
      because,
    });
    await writeFileDurably(join(directory, WAL_SUMMARY_CONFIG_FILE), renderWalSummaryConfig(true));
    await postgres.reload();
    await waitForSetting(postgres.connection, 'summarize_wal', 'off');
  }

  /** Re-enables summarization, even if an earlier instance manager disabled it. */
  async #enable(): Promise<void> {
    const { directory, log, postgres } = this.#options;
    const path = join(directory, WAL_SUMMARY_CONFIG_FILE);
    const isDisabled = (await readTextFileIfExists(path)) !== renderWalSummaryConfig(false);
    if (!isDisabled || !this.#isStateCurrent) return;
    this.#mayBeStarting = true;
    await writeFileDurably(path, renderWalSummaryConfig(false));
    await postgres.reload();
    log.info('WAL summarization re-enabled');
  }
}

/** Wakes the summarizer with SIGHUP. The only side effect is a configuration reload. */
function wake(pid: number | null): void {
  if (pid !== null) signalProcess(pid, 'SIGHUP');
}
