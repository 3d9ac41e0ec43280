/**
 * Starts, stops, promotes and monitors the local PostgreSQL server. The server's state is always
 * observed directly, never inferred from earlier commands.
 */
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { explainPostgresFailure, explainQueryFailure } from '../../adapters/postgres/failures';
import { LocalConnection } from '../../adapters/postgres/local-connection';
import { type LogEntry } from '../../adapters/postgres/log-line';
import { type ServerDetails } from '../../adapters/postgres/observe';
import { type PostmasterExit } from '../../adapters/postgres/postmaster';
import { killLeftoverProcesses, killServerProcesses } from '../../adapters/postgres/processes';
import { createCheckpointerProbe } from '../../adapters/postgres/checkpointer';
import { PROMOTE_SQL } from '../../adapters/postgres/sql';
import { createTablespaceDirectories } from '../../adapters/postgres/tablespaces';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';
import { type PostgresReport, type ServerProblem } from '../../core/model/protocol';
import { type CheckpointMonitor } from './checkpoint-progress';
import { hasStandbySignal, removeStalePidFile } from './data-directory';
import { OBSERVE_EVERY_MS } from './observer';
import { IncidentLog } from './incident-log';
import { RepeatedMessageFilter } from './repeated-messages';
import { restartDelayMs } from './restart-backoff';
import { isCrashRestartMessage } from './server-messages';
import { QUERY_TIMEOUT_MS, waitForPromotion } from './server-waits';
import { DEFAULT_SHUTDOWN_TIMEOUTS, FencingTracker, type FencingDeadlines } from './stopping';
import { REPLAYING } from './consistency';
import { SubscriptionErrorLog } from './subscription-errors';
import { CrashTracker, type CrashTrackerOptions } from './crash-tracker';
import { PostmasterRun, type PostmasterRunOptions } from './postmaster-run';
import { StoppedServer, type StoppedServerOptions } from './stopped-server';

export interface LocalPostgresOptions
  extends PostmasterRunOptions, StoppedServerOptions, CrashTrackerOptions {
  /** Called before a primary starts, and when it begins to recover from a backend's crash. */
  readonly holdSubscriptions?: () => Promise<void>;
  /** Called while a checkpoint is awaited, with whether the checkpointer is making progress. */
  readonly onCheckpointProgress?: (isCheckpointing: boolean) => void;
  /** Pauses a primary's clients and then runs `stop`. If absent, clients are not paused. */
  readonly withClientsPaused?: (stop: () => Promise<void>) => Promise<void>;
}

/**
 * How long streaming must fail before the upstream's host name is resolved again. This exceeds the
 * duration of any role change.
 */
const OUT_OF_REACH_MS = 15_000;

export class LocalPostgres {
  readonly connection: LocalConnection;
  readonly subscriptionErrors = new SubscriptionErrorLog();
  readonly incidents = new IncidentLog();
  readonly #options: LocalPostgresOptions;
  readonly #stopped: StoppedServer;
  readonly #crashes: CrashTracker;
  readonly #repeated = new RepeatedMessageFilter();
  readonly #fences = new FencingTracker();
  #run: PostmasterRun | null = null;
  #mayWrite = false;
  #pollIntervalMs = OBSERVE_EVERY_MS;

  constructor(options: LocalPostgresOptions) {
    this.#options = options;
    this.connection = new LocalConnection(options.address);
    this.#stopped = new StoppedServer(options);
    this.#crashes = new CrashTracker(options);
  }

  /** The latest run. It is kept until the next start, because it explains why the server exited. */
  get run(): PostmasterRun | null {
    return this.#run;
  }

  get #activeRun(): PostmasterRun | null {
    return this.#run?.phase === 'over' ? null : this.#run;
  }

  get report(): PostgresReport {
    return this.#activeRun?.report ?? this.#stopped.report ?? { state: 'unknown', hasExited: true };
  }

  /**
   * The state reported externally. A primary counts as stopped once its shutdown checkpoint is
   * written: it has no sessions by then, rejects connections, and only sends remaining WAL to the
   * standbys.
   */
  get externalReport(): PostgresReport {
    return this.#activeRun?.lastWritten ?? this.report;
  }

  get details(): ServerDetails | null {
    return this.#run?.details ?? null;
  }

  /**
   * Whether the effect of the last reload has been observed. Always true for a warm standby, which
   * cannot be queried.
   */
  get hasSeenReload(): boolean {
    return this.#run === null || this.#run.isWarm || this.#run.observer.hasSeenReload;
  }

  /** Whether streaming has failed for so long that the upstream's address may have changed. */
  get isUpstreamUnreachable(): boolean {
    return this.#run !== null && this.#run.findStreamError(OUT_OF_REACH_MS) !== null;
  }

  /**
   * The latest query error if queries to the running server are failing persistently, otherwise
   * null.
   */
  get queryProblem(): ServerProblem | null {
    const detail = this.#run?.phase === 'running' ? this.#run.observer.persistentError : null;
    return detail === null ? null : explainQueryFailure(detail);
  }

  /**
   * The reason for a persistent streaming failure, or null if the standby is streaming or the
   * reason is unknown.
   */
  get streamProblem(): ServerProblem | null {
    const detail = this.#run?.observer.divergence ?? this.#run?.findStreamError() ?? null;
    if (detail === null) return null;
    const { code, message } = explainLoggedError(
      detail,
      'could not stream WAL from the upstream',
      'NotStreaming',
    );
    return { reason: code, message };
  }

  /**
   * Whether the server might accept writes. Set just before PostgreSQL is promoted or started as
   * primary, and cleared when all its processes have exited.
   */
  get mayWrite(): boolean {
    return this.#mayWrite;
  }

  /** Whether the last start ran out of WAL before it reached a consistent state. */
  get lacksWal(): boolean {
    return this.#run?.consistency.phase === 'out of WAL';
  }

  /** False if the data directory is a fresh copy that has never been started. */
  get hasRun(): boolean {
    return this.#stopped.hasRun;
  }

  /** Whether the server was last started with client access disabled. */
  get isClientAccessDisabled(): boolean {
    return this.#run?.isClientAccessDisabled ?? false;
  }

  /** Whether the server is stopped and its control data could not be read. */
  get isUnreadable(): boolean {
    return this.#activeRun === null && this.#stopped.isUnreadable;
  }

  /** Sets how often PostgreSQL's state is polled. */
  set pollIntervalMs(value: number) {
    this.#pollIntervalMs = value;
    this.#run?.observer.setInterval(value);
  }

  /** Repeats the inspection if something else has run in the data directory since, and stops that first. */
  async inspectIfChanged(): Promise<void> {
    if (this.#activeRun !== null || !(await this.#stopped.hasChanged())) return;
    await killLeftoverProcesses(this.#options.directory);
    await this.inspect();
  }

  /** Reads the control data of a stopped server. */
  async inspect(): Promise<void> {
    const run = this.#run;
    try {
      // A fresh copy does not lack the WAL that the data directory before it lacked.
      await this.#stopped.inspect(() => {
        if (run !== null) run.consistency = REPLAYING;
      });
    } finally {
      this.#options.onChange();
    }
  }

  /**
   * Starts PostgreSQL and waits until it is ready. An abort ends the wait but leaves the server
   * running. Set `isClientAccessDisabled` if the server is isolated from applications and therefore
   * needs no lease. Set `hasOtherSettings` when retrying with different settings, to skip the crash
   * backoff.
   */
  async start(
    abort: AbortSignal,
    { isClientAccessDisabled = false, hasOtherSettings = false } = {},
  ): Promise<void> {
    const { directory, address } = this.#options;
    const fences = this.#fences.count;
    this.#fences.throwIfFencedSince(fences);
    const isImmediate = hasOtherSettings || isClientAccessDisabled;
    await sleep(isImmediate ? 0 : restartDelayMs(this.#crashes.count), undefined, {
      signal: abort,
    });
    await this.#createMissingTablespaceDirectories();
    await killLeftoverProcesses(directory);
    await removeStalePidFile(directory);
    // The PID in a stale socket lock file may now belong to an unrelated process. Removing the file
    // is safe, because no other server uses the socket directory.
    await rm(join(address.socketDirectory, `.s.PGSQL.${address.port}.lock`), { force: true });
    const isStandby = await hasStandbySignal(directory);
    const recoveryBytes = isStandby ? null : await this.#stopped.countBytesToRecover();
    if (!isStandby) await this.#options.holdSubscriptions?.();
    // There must be no `await` between these checks and the spawn, or a concurrent stop or fencing
    // request could be missed.
    abort.throwIfAborted();
    this.#fences.throwIfFencedSince(fences);
    if (!isStandby && !isClientAccessDisabled) this.#enableWrites(fences);
    const run = this.#spawn(isClientAccessDisabled, recoveryBytes);
    await Promise.race([run.awaitReady(isStandby), run.ended, aborted(abort)]);
    abort.throwIfAborted();
    this.#fences.throwIfFencedSince(fences);
    if (!run.postmaster.hasExited) return;
    await run.ended;
    throw explainLoggedError(
      run.messages.startupError,
      'could not start PostgreSQL',
      'StartFailed',
    );
  }

  #spawn(isClientAccessDisabled: boolean, recoveryBytes: number | null): PostmasterRun {
    const run: PostmasterRun = new PostmasterRun(
      {
        ...this.#options,
        connection: this.connection,
        isClientAccessDisabled,
        recoveryBytes,
        createCheckpointMonitor: () => this.createCheckpointMonitor(),
        onObserved: () => this.#handleObservation(run),
        onLog: (entry) => this.#handleLogEntry(run, entry),
        onExit: async (exit) => await this.#handleExit(run, exit),
      },
      this.#pollIntervalMs,
    );
    this.#run = run;
    this.#options.meter?.started();
    this.#options.onChange();
    return run;
  }

  /** Creates missing tablespace directories, without which the server would exit again. */
  async #createMissingTablespaceDirectories(): Promise<void> {
    const wanted = this.#run?.messages.missingDirectories ?? [];
    const [missing] = await createTablespaceDirectories(this.#options.directory, wanted);
    if (missing === undefined) return;
    const detail = `directory "${missing}" does not exist`;
    throw explainLoggedError(detail, 'could not replay CREATE TABLESPACE', 'StartFailed');
  }

  /**
   * Escalates from fast to immediate shutdown to SIGKILL. Returns when all processes have exited.
   */
  async stop(limits = DEFAULT_SHUTDOWN_TIMEOUTS): Promise<void> {
    const { withClientsPaused } = this.#options;
    const stop = async (): Promise<void> => {
      if (this.#activeRun !== null) await this.#activeRun.stop(limits, this.#mayWrite);
      else if (this.#stopped.report === null) {
        const message = 'PostgreSQL is not running, and its control data could not be read';
        throw new OperatingError('transient', 'ControlDataUnreadable', message);
      }
    };
    if (withClientsPaused === undefined || this.report.state !== 'primary') await stop();
    else await withClientsPaused(stop);
  }

  /** Watches the checkpointer. Waiting for a hung disk does not count as progress. */
  createCheckpointMonitor(): CheckpointMonitor {
    const { directory, isDiskHung, onCheckpointProgress, log } = this.#options;
    const probe = createCheckpointerProbe(directory);
    return {
      hasProgressed: async () => {
        try {
          return (await probe()) && isDiskHung?.() !== true;
        } catch (error) {
          log.warn('Could not observe the checkpointer', { error: errorMessage(error) });
          return false;
        }
      },
      onSample: (hasProgressed) => onCheckpointProgress?.(hasProgressed),
    };
  }

  /**
   * Starts a fast shutdown, escalates to an immediate shutdown at `quitAtMs` and to SIGKILL at
   * `killAtMs`, and returns when all processes have exited. Any start or promotion in progress
   * fails, and no new one can begin during fencing. It is safe to call this method repeatedly.
   */
  async fence(times: FencingDeadlines): Promise<void> {
    this.#options.meter?.fenced();
    await this.#fences.track(async () => {
      await (this.#activeRun?.fence(times) ?? killServerProcesses(this.#options.directory));
    });
  }

  /** Promotes the standby and returns as soon as it accepts writes. */
  async promote(): Promise<void> {
    const [run, fences] = [this.#run, this.#fences.count];
    this.#fences.throwIfFencedSince(fences);
    if (run?.postmaster.hasExited !== false) {
      throw new OperatingError(
        'transient',
        'ProgramFailed',
        'could not promote PostgreSQL: it is not running',
      );
    }
    this.#enableWrites(fences);
    await this.connection.query(PROMOTE_SQL, { timeoutMs: QUERY_TIMEOUT_MS });
    run.observer.isPromoting = true;
    try {
      await waitForPromotion(this.connection, this.#options.log, () =>
        this.#fences.throwIfFencedSince(fences),
      );
    } finally {
      run.observer.isPromoting = false;
    }
    await run.observer.observe();
  }

  /**
   * Reloads the configuration. If `isReported` is true, also schedules a status refresh so that the
   * next report reflects the change.
   */
  async reload({ isReported = true } = {}): Promise<void> {
    const run = this.#run;
    await run?.postmaster.reload();
    if (isReported) run?.observer.expectReload();
  }

  /** Refreshes all observations, including those that are normally polled less often. */
  async observe(): Promise<void> {
    await this.#run?.observe(true);
  }

  /** Refreshes the LSNs and other frequently changing state. */
  async refreshStatus(): Promise<void> {
    await this.#run?.observe(false);
  }

  /**
   * Marks the server as writable, then checks for fencing again, because the `onChange` listener
   * may begin fencing synchronously.
   */
  #enableWrites(fences: number): void {
    this.#setMayWrite(true);
    try {
      this.#fences.throwIfFencedSince(fences);
    } catch (error) {
      if (this.#activeRun === null) this.#setMayWrite(false);
      throw error;
    }
  }

  #setMayWrite(mayWrite: boolean): void {
    if (mayWrite === this.#mayWrite) return;
    this.#mayWrite = mayWrite;
    this.#options.onChange();
  }

  /** Detects a manual promotion, so that the lease is enforced in that case too. */
  #handleObservation({ observer, postmaster, isClientAccessDisabled }: PostmasterRun): void {
    const isPrimary = observer.running?.state === 'primary' && !isClientAccessDisabled;
    if (isPrimary && !postmaster.hasExited) this.#mayWrite = true;
    this.#options.onChange();
  }

  async #handleExit(run: PostmasterRun, exit: PostmasterExit): Promise<void> {
    this.#setMayWrite(false);
    this.#crashes.recordExit(run, exit);
    await this.inspect().catch((error: unknown) => {
      this.#options.log.error("Could not read PostgreSQL's control data and final LSN", {
        error: errorMessage(error),
      });
    });
  }

  #handleLogEntry(run: PostmasterRun, entry: LogEntry): void {
    const { holdSubscriptions, log } = this.#options;
    const { severity, level, message, fields } = entry;
    const nowMs = performance.now();
    this.subscriptionErrors.add(entry, nowMs);
    this.incidents.add(entry, nowMs);
    if (isCrashRestartMessage(entry)) {
      this.#crashes.reportEndedSessions(run);
      holdSubscriptions?.().catch((error: unknown) => {
        log.warn('Could not suspend the subscriptions', { error: errorMessage(error) });
      });
    }
    if (!this.#repeated.has(entry, nowMs)) {
      log.log(severity, message, { postgres: level, ...fields });
    }
  }
}

function explainLoggedError(
  detail: string,
  attempted: string,
  fallbackReason: Reason,
): OperatingError {
  const error = new OperatingError('transient', 'ProgramFailed', detail);
  return explainPostgresFailure(error, attempted, fallbackReason) as OperatingError;
}

async function aborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort');
}
