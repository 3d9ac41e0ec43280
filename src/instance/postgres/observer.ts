/** Polls one run of the server over a single connection. */
import { join } from 'node:path';
import {
  type LocalConnection,
  type LocalPostgresAddress,
} from '../../adapters/postgres/local-connection';
import {
  observeServerDetails,
  observeServer,
  type InitialDatabaseInfo,
  type ServerDetails,
  type RunningServerReport,
} from '../../adapters/postgres/observe';
import { queryReplayTimeline } from '../../adapters/postgres/standby-timeline';
import { readTimelineStart } from '../../adapters/postgres/wal-pages';
import { type Log } from '../../adapters/log';
import { errorMessage } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { along } from '../../core/postgres/position';
import { type PrimaryReport, type StandbyReport } from '../../core/model/protocol';
import {
  isAnyOverdue,
  NO_PACES,
  OVERDUE_POLL_MS,
  reportSlowStandbys,
  trackPaces,
} from '../../core/availability/replication/slow-standbys';
import { MissedSwitchDetector } from './missed-switch';
import { ReceivedPositionTracker } from './received-position';
import { ReplayTimelineTracker } from './replay-timeline';
import { wakePostmaster, logStandbySnapshot, SlotSyncTrigger } from './slot-sync';
import { alignDelay } from '../../adapters/align-delay';

export const OBSERVE_EVERY_MS = 1000;
/**
 * The polling interval for details that rarely change. Changes made by pgswarm trigger an immediate
 * refresh.
 */
const DETAILS_INTERVAL_MS = 3000;
/** The duration of fast polling after a standby starts, so that streaming is detected promptly. */
const SETTLING_MS = 5000;
const SETTLING_POLL_MS = 10;
/**
 * The interval during fast polling, as a fraction of the time since fast polling began. The
 * interval grows because a long wait needs less precision.
 */
const SETTLING_POLL_SHARE = 0.05;
/**
 * The minimum polling interval while streaming. Faster polling is unnecessary, because
 * disconnections are detected through PostgreSQL's log.
 */
const STREAMING_POLL_MS = 50;
/** Grace period, so that one or two failed polls are not reported as a problem. */
const SILENT_MS = 3000;
/** The time allowed for the WAL receiver to exit after it logs that streaming has ended. */
const STREAM_ENDS_MS = 500;
/** Time allowed for a reload to reach all processes. */
const RELOAD_SETTLES_MS = 100;

export interface PostgresObserverOptions {
  readonly address: LocalPostgresAddress;
  /** The data directory. */
  readonly directory: string;
  /**
   * Returns the initial database and owner role whose existence should be checked. If null or
   * absent, the check is skipped.
   */
  readonly provision?: () => InitialDatabaseInfo | null;
  readonly log: Log;
  /** Called whenever any observable property may have changed. */
  readonly onChange: () => void;
}

export class PostgresObserver {
  readonly #options: PostgresObserverOptions;
  readonly #connection: LocalConnection;
  readonly #slotCopies: SlotSyncTrigger;
  readonly #replayTimeline: ReplayTimelineTracker;
  readonly missedSwitch: MissedSwitchDetector;
  /** Samples are numbered, so that a slow poll cannot overwrite the result of a later one. */
  #samples = 0;
  #publishedSample = 0;
  #running: RunningServerReport | null = null;
  #details: ServerDetails | null = null;
  #detailsDueAtMs = 0;
  #detailsQueriedAtMs = 0;
  /** When the last reload is assumed to have reached all processes. */
  #reloadedAtMs = 0;
  /** The highest timeline observed since the server started. */
  #timeline = 0;
  readonly #received = new ReceivedPositionTracker();
  /** The upstream's highest LSN observed since the server started. */
  #upstreamLsn: Lsn | null = null;
  #upstreamTimeline = 0;
  #paces = NO_PACES;
  #beganAtMs = 0;
  #lastNotified = '';
  #notifiedAtMs = -Infinity;
  /** The latest query error, and when the failures began. */
  #queryFailure: { readonly message: string; readonly sinceMs: number } | null = null;
  #streamEndsAtMs = -Infinity;
  #intervalMs: number;
  /**
   * Set during a promotion to slow down this observer. The promotion needs the CPU and already
   * polls the server every few milliseconds.
   */
  isPromoting = false;
  #hasEnded = false;
  #wake: () => void = () => undefined;

  constructor(options: PostgresObserverOptions, connection: LocalConnection, intervalMs: number) {
    this.#options = options;
    this.#connection = connection;
    this.#intervalMs = intervalMs;
    this.#slotCopies = new SlotSyncTrigger({
      logSnapshot: async () => await logStandbySnapshot(options.address),
      connect: async () => await wakePostmaster(options.address),
    });
    this.#replayTimeline = new ReplayTimelineTracker(
      async () => await queryReplayTimeline(options.address),
      options.log,
    );
    const wal = { path: join(options.directory, 'pg_wal') };
    this.missedSwitch = new MissedSwitchDetector({
      readStart: async (timeline) => await readTimelineStart(wal, timeline),
      findReplayTimeline: async (lsn) => await this.#replayTimeline.findAt(lsn),
    });
  }

  /**
   * The latest report for the running server, or null if the last poll failed. A stale report is
   * never returned.
   */
  get running(): RunningServerReport | null {
    return this.#running;
  }

  get details(): ServerDetails | null {
    return this.#details;
  }

  /** The latest error if polls have been failing for `SILENT_MS`, otherwise null. */
  get persistentError(): string | null {
    const { message, sinceMs } = this.#queryFailure ?? { message: null, sinceMs: Infinity };
    return performance.now() - sinceMs < SILENT_MS ? null : message;
  }

  /** Describes a divergence from the upstream that PostgreSQL itself does not report. */
  get divergence(): string | null {
    return this.#running?.state === 'standby' ? this.missedSwitch.problem : null;
  }

  get isStreaming(): boolean {
    return this.#running?.state === 'standby' && this.#running.receiver?.status === 'streaming';
  }

  setInterval(value: number): void {
    if (value === this.#intervalMs) return;
    this.#intervalMs = value;
    this.#wake();
  }

  /** Polls once immediately, then continues in the background until `end` is called. */
  async begin(): Promise<void> {
    this.#beganAtMs = performance.now();
    await this.observeAll();
    void this.#observeUntilEnded();
  }

  /** Ends the observation permanently. The result of a poll in progress is ignored. */
  end(): void {
    this.#hasEnded = true;
    this.#running = null;
    this.#wake();
  }

  async observe(): Promise<void> {
    if (!this.#hasEnded) await this.#poll();
  }

  async #poll(): Promise<void> {
    try {
      const details =
        performance.now() >= this.#detailsDueAtMs ? await this.#observeDetails() : null;
      const sample = await observeServer(this.#connection, this.#details?.pendingRestart ?? []);
      if (details !== null) this.#slotCopies.triggerSync(sample, details);
      const running = await this.#trackTimeline(sample);
      if (running === null || this.#hasEnded) return;
      if (running.state === 'primary') {
        this.#paces = trackPaces(this.#paces, running, performance.now());
      }
      const { freeBytes, connections, version } = this.#details ?? {};
      const observed = {
        ...running,
        ...(freeBytes === undefined ? {} : { freeBytes }),
        ...(connections === undefined ? {} : { connections }),
        ...(version === undefined ? {} : { version }),
      };
      this.#running = {
        ...observed,
        timeline: this.#timeline,
        ...this.#trackStandbyLsns(running),
        ...this.#providedOn(running),
        ...reportSlowStandbys(this.#paces),
      };
      this.#queryFailure = null;
      if (!this.#shouldNotify()) return;
    } catch (error) {
      this.#queryFailure = {
        message: errorMessage(error),
        sinceMs: this.#queryFailure?.sinceMs ?? performance.now(),
      };
      if (this.#running !== null) {
        this.#options.log.warn('Could not query PostgreSQL', { error: errorMessage(error) });
      }
      this.#running = null;
      this.#lastNotified = '';
      this.#detailsDueAtMs = 0;
    }
    this.#options.onChange();
  }

  /**
   * Updates the server's current timeline. Returns the corrected sample, or null if it became
   * outdated in the meantime.
   */
  async #trackTimeline(sampled: RunningServerReport): Promise<RunningServerReport | null> {
    this.#samples += 1;
    const sample = this.#samples;
    const running =
      sampled.state === 'standby'
        ? await this.missedSwitch.correct(sampled, performance.now())
        : sampled;
    const timeline = await this.#replayTimeline.resolve(running);
    if (sample <= this.#publishedSample) return null;
    this.#publishedSample = sample;
    if (this.divergence !== null) this.#timeline = timeline;
    this.#timeline = Math.max(this.#timeline, timeline);
    return running;
  }

  async #observeDetails(): Promise<ServerDetails> {
    const beganAtMs = performance.now();
    // Set the next refresh time before running the query, so that a concurrent reload can still
    // schedule an earlier refresh.
    this.#detailsDueAtMs = beganAtMs + DETAILS_INTERVAL_MS;
    const { directory, provision } = this.#options;
    const details = await observeServerDetails(this.#connection, directory, provision?.() ?? null);
    this.#details = details;
    this.#detailsQueriedAtMs = beganAtMs;
    return details;
  }

  /**
   * Rate-limits notifications for unchanged results, which would be expensive during fast polling.
   */
  #shouldNotify(): boolean {
    const fingerprint = JSON.stringify([this.#running, this.#details, this.hasSeenReload]);
    const nowMs = performance.now();
    if (fingerprint === this.#lastNotified && nowMs - this.#notifiedAtMs < OBSERVE_EVERY_MS / 2) {
      return false;
    }
    this.#lastNotified = fingerprint;
    this.#notifiedAtMs = nowMs;
    return true;
  }

  #trackStandbyLsns(
    running: RunningServerReport,
  ): Pick<StandbyReport, 'receivedLsn' | 'upstreamLsn'> | null {
    if (running.state !== 'standby') return null;
    const { upstreamLsn } = running;
    // The old primary's WAL beyond the fork must not count as replication lag.
    if (upstreamLsn !== null && this.#timeline > this.#upstreamTimeline) {
      [this.#upstreamLsn, this.#upstreamTimeline] = [null, this.#timeline];
    }
    this.#upstreamLsn = along(running).furthest(this.#upstreamLsn, upstreamLsn);
    const receivedLsn = this.#received.track(running, this.#timeline);
    return { receivedLsn, upstreamLsn: this.#upstreamLsn };
  }

  #providedOn({ state }: RunningServerReport): Pick<PrimaryReport, 'isProvided'> | null {
    const isProvided = this.#details?.isProvided;
    return state !== 'primary' || isProvided === undefined ? null : { isProvided };
  }

  /** Refreshes all observations, including those that are normally polled less often. */
  async observeAll(): Promise<void> {
    this.#detailsDueAtMs = 0;
    await this.observe();
  }

  /** Schedules a full status refresh to run after the configuration reload takes effect. */
  expectReload(): void {
    this.#reloadedAtMs = performance.now() + RELOAD_SETTLES_MS;
    this.#detailsDueAtMs = this.#reloadedAtMs;
    this.#wake();
  }

  /**
   * Temporarily polls faster so that a disconnection is reported promptly, because it may indicate
   * an upstream failure.
   */
  expectStreamEnd(): void {
    this.#streamEndsAtMs = performance.now();
    this.#wake();
  }

  /** Whether the server details have been refreshed since the last reload. */
  get hasSeenReload(): boolean {
    return this.#detailsQueriedAtMs >= this.#reloadedAtMs;
  }

  async #observeUntilEnded(): Promise<void> {
    while (!this.#hasEnded) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, this.#untilNextMs);
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
      await this.observe();
    }
  }

  get #untilNextMs(): number {
    if (this.isPromoting) return OBSERVE_EVERY_MS;
    const nowMs = performance.now();
    const [sinceMs, forMs] = this.isStreaming
      ? [this.#streamEndsAtMs, STREAM_ENDS_MS]
      : [this.#beganAtMs, SETTLING_MS];
    const ageMs = nowMs - sinceMs;
    if (this.#running?.state === 'standby' && ageMs < forMs) {
      return Math.max(SETTLING_POLL_MS, ageMs * SETTLING_POLL_SHARE);
    }
    const everyMs = this.isStreaming
      ? Math.max(this.#intervalMs, STREAMING_POLL_MS)
      : Math.min(this.#intervalMs, isAnyOverdue(this.#paces) ? OVERDUE_POLL_MS : Infinity);
    if (this.hasSeenReload) return alignDelay(everyMs);
    return Math.min(everyMs, Math.max(0, this.#reloadedAtMs - performance.now()));
  }
}
