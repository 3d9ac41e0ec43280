/**
 * Starts, stops, promotes and monitors the local PostgreSQL server. The server's state is always
 * observed directly, never inferred from earlier commands.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  readControlDataWithEndLsn,
  readControlFileVersion,
} from '../../adapters/postgres/control-data';
import { explainPostgresFailure, explainQueryFailure } from '../../adapters/postgres/failures';
import { readLastCheckpoint } from '../../adapters/postgres/last-checkpoint';
import {
  type LocalPostgresAddress,
  type LocalConnection,
} from '../../adapters/postgres/local-connection';
import { type LogEntry } from '../../adapters/postgres/log-line';
import { type InitialDatabaseInfo, type ServerDetails } from '../../adapters/postgres/observe';
import { Postmaster, type PostmasterExit } from '../../adapters/postgres/postmaster';
import {
  findWalReceivers,
  killLeftoverProcesses,
  killServerProcesses,
} from '../../adapters/postgres/processes';
import { createCheckpointerProbe } from '../../adapters/postgres/checkpointer';
import { disconnectWalConsumers } from '../../adapters/postgres/slots';
import { PROMOTE_SQL } from '../../adapters/postgres/sql';
import { createTablespaceDirectories } from '../../adapters/postgres/tablespaces';
import { readStandbyControlData } from '../../adapters/postgres/standby-timeline';
import { countWalBytesAfterLsn } from '../../adapters/postgres/wal-end';
import { type Log } from '../../adapters/log';
import { OutOfMemoryDetector } from '../../adapters/out-of-memory';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { hasReached, type Position, positionAt } from '../../core/postgres/position';
import {
  type ControlData,
  type PostgresReport,
  type ServerProblem,
} from '../../core/model/protocol';
import { type ForkPoint } from '../../core/postgres/timelines';
import { type CheckpointMonitor } from './checkpoint-progress';
import {
  hasPostgresData,
  hasStandbySignal,
  hasBackupLabel,
  removeStalePidFile,
} from './data-directory';
import { type PostgresMetricsRecorder } from '../instance-metrics';
import { PostgresObserver } from './observer';
import { IncidentLog } from './incident-log';
import { RepeatedMessageFilter } from './repeated-messages';
import { countConsecutiveCrashes, restartDelayMs } from './restart-backoff';
import { isCrashRestartMessage, FailureLogCollector } from './server-messages';
import {
  terminateProcess,
  terminateWalReceiver,
  QUERY_TIMEOUT_MS,
  waitForPromotion,
  waitForSetting,
} from './server-waits';
import {
  DEFAULT_SHUTDOWN_TIMEOUTS,
  fencePostmaster,
  FencingTracker,
  stopPostmaster,
  type FencingDeadlines,
  type ShutdownTimeouts,
} from './stopping';
import {
  isStreamingEndMessage,
  isStreamingFailureMessage,
  StreamingFailureTracker,
} from './stream-failures';
import { REPLAYING, trackConsistency } from './consistency';
import { SubscriptionErrorLog } from './subscription-errors';
import { WarmStandbyObserver } from './warm-observer';

export interface LocalPostgresOptions {
  readonly directory: string;
  readonly binDirectory: string;
  readonly address: LocalPostgresAddress;
  readonly startTimeoutMs: number;
  /** The LSN up to which the standby is known to have replayed archived WAL, or null if unknown. */
  readonly shippedLsn: () => Lsn | null;
  /** The WAL segment size, or null if unknown. */
  readonly segmentBytes?: () => number | null;
  /**
   * Returns the initial database and owner role whose existence should be checked, or null to skip
   * the check.
   */
  readonly provision?: () => InitialDatabaseInfo | null;
  /** The recorder for PostgreSQL lifecycle metrics. If absent, no metrics are recorded. */
  readonly meter?: PostgresMetricsRecorder;
  readonly log: Log;
  /**
   * Called when the server or all its sessions terminate unexpectedly. `message` is worded to
   * follow the word "PostgreSQL".
   */
  readonly onInterruption?: (reason: 'Crashed' | 'SessionsEnded', message: string) => void;
  /** Called before a primary starts, and when it begins to recover from a backend's crash. */
  readonly holdSubscriptions?: () => Promise<void>;
  /** Returns the timeline on which a stopped standby has run as a primary without pgswarm, if it has. */
  readonly findManualTimeline?: (control: ControlData) => Promise<number | undefined>;
  /** Whether the data disk has hung for so long that a clean shutdown cannot be expected. */
  readonly isDiskHung?: () => boolean;
  /** Called while a checkpoint is awaited, with whether the checkpointer is making progress. */
  readonly onCheckpointProgress?: (isCheckpointing: boolean) => void;
  /** Pauses a primary's clients and then runs `stop`. If absent, clients are not paused. */
  readonly withClientsPaused?: (stop: () => Promise<void>) => Promise<void>;
  /** Called whenever any observable property may have changed. */
  readonly onChange: () => void;
}

type Phase = 'stopped' | 'starting' | 'running' | 'stopping';
type StoppedReport = Extract<PostgresReport, { state: 'stopped' }>;

const CONTROL_DATA_ERROR_CONTEXT = {
  attempted: "could not determine PostgreSQL's final LSN from pg_control and the WAL",
  fallbackReason: 'ControlDataUnreadable',
} as const;
const KILLED = /signal (9|SIGKILL)\b/;
const SHUT_DOWN_POLL_MS = 5;
/** During a long shutdown, the polling interval grows to this fraction of the elapsed time. */
const SHUT_DOWN_POLL_SHARE = 0.005;
/**
 * How long streaming must fail before the upstream's host name is resolved again. This exceeds the
 * duration of any role change.
 */
const OUT_OF_REACH_MS = 15_000;

export class LocalPostgres {
  readonly #options: LocalPostgresOptions;
  readonly #observer: PostgresObserver;
  /** Observes a standby that accepts no connections. */
  readonly #warm: WarmStandbyObserver;
  readonly #messages = new FailureLogCollector();
  readonly #streamFailures = new StreamingFailureTracker();
  readonly subscriptionErrors = new SubscriptionErrorLog();
  readonly incidents = new IncidentLog();
  readonly #repeated = new RepeatedMessageFilter();
  readonly #fences = new FencingTracker();
  #phase: Phase = 'stopped';
  #postmaster: Postmaster | null = null;
  /** A postmaster that is known to be exiting without a request, and why. */
  #doomed: { readonly postmaster: Postmaster | null; readonly cause: string } | null = null;
  readonly #memory = new OutOfMemoryDetector();
  /** Resolves when the postmaster is gone and its control data has been read. */
  #ended: Promise<void> = Promise.resolve();
  /**
   * The report for a stopped server. Null if the control data is unreadable, in which case the
   * state is reported as unknown.
   */
  #stopped: StoppedReport | null = { state: 'stopped', control: null, standbySignal: false };
  /**
   * The final report of a stopping primary, available once it has written its shutdown checkpoint.
   */
  #lastWritten: StoppedReport | null = null;
  #isUnreadable = false;
  #inspectedVersion: bigint | null = null;
  #isStopRequested = false;
  #mayWrite = false;
  #isClientAccessDisabled = false;
  #recoveryBytes: number | null = null;
  #consistency = REPLAYING;
  #hasRun = false;
  /** Number of consecutive crashes. */
  #crashes = 0;
  #readyAtMs = Infinity;

  constructor(options: LocalPostgresOptions) {
    this.#options = options;
    const onChange = (): void => this.#observed();
    this.#observer = new PostgresObserver({ ...options, onChange });
    this.#warm = new WarmStandbyObserver({ ...options, onChange });
  }

  get connection(): LocalConnection {
    return this.#observer.connection;
  }

  get report(): PostgresReport {
    switch (this.#phase) {
      case 'stopped':
        return this.#stopped ?? { state: 'unknown', hasExited: true };
      case 'starting':
        return { state: 'starting', recoveryBytes: this.#recoveryBytes };
      case 'stopping':
        return { state: 'stopping' };
      case 'running':
        return this.#warm.report ?? this.#observer.running ?? { state: 'unknown' };
    }
  }

  /**
   * The state reported externally. A primary counts as stopped once its shutdown checkpoint is
   * written: it has no sessions by then, rejects connections, and only sends remaining WAL to the
   * standbys.
   */
  get externalReport(): PostgresReport {
    return this.#phase === 'stopping' ? (this.#lastWritten ?? this.report) : this.report;
  }

  get details(): ServerDetails | null {
    return this.#phase === 'running' ? this.#observer.details : null;
  }

  /**
   * Whether the effect of the last reload has been observed. Always true for a warm standby, which
   * cannot be queried.
   */
  get hasSeenReload(): boolean {
    return this.#warm.report !== null || this.#observer.hasSeenReload;
  }

  /** Whether streaming has failed for so long that the upstream's address may have changed. */
  get isUpstreamUnreachable(): boolean {
    const { isStreaming } = this.#observer;
    return (
      this.#streamFailures.findPersistentError(performance.now(), isStreaming, OUT_OF_REACH_MS) !==
      null
    );
  }

  /**
   * The latest query error if queries to the running server are failing persistently, otherwise
   * null.
   */
  get queryProblem(): ServerProblem | null {
    const detail = this.#phase === 'running' ? this.#observer.persistentError : null;
    return detail === null ? null : explainQueryFailure(detail);
  }

  /**
   * The reason for a persistent streaming failure, or null if the standby is streaming or the
   * reason is unknown.
   */
  get streamProblem(): ServerProblem | null {
    const detail =
      this.#observer.divergence ??
      this.#streamFailures.findPersistentError(performance.now(), this.#observer.isStreaming);
    if (detail === null) return null;
    const { code, message } = explainPostgresFailure(
      new OperatingError('transient', 'ProgramFailed', detail),
      { attempted: 'could not stream WAL from the upstream', fallbackReason: 'NotStreaming' },
    ) as OperatingError;
    return { reason: code, message };
  }

  /**
   * Whether the server might accept writes. Set just before PostgreSQL is promoted or started as
   * primary, and cleared when all its processes have exited.
   */
  get mayWrite(): boolean {
    return this.#mayWrite;
  }

  /** The postmaster's PID, or null unless PostgreSQL has started and is not being stopped. */
  get runningPid(): number | null {
    const isRunning = this.#phase === 'running' && !this.#isStopRequested;
    return isRunning ? (this.#postmaster?.pid ?? null) : null;
  }

  /** Kills a postmaster that handles no signals. Its exit is treated as a crash. */
  async killHung(): Promise<void> {
    this.#options.log.error('The postmaster is hung; killing all PostgreSQL processes');
    this.#doomed = {
      postmaster: this.#postmaster,
      cause: 'was killed, because the postmaster was hung',
    };
    await this.#postmaster?.kill();
  }

  /**
   * Completes a shutdown that someone else has begun, so that PostgreSQL is restarted. After SIGTERM,
   * it would reject new clients for as long as any session lasts, including the observer's.
   */
  async completeForeignShutdown(): Promise<void> {
    const postmaster = this.#postmaster;
    if (postmaster === null || !(await postmaster.isShuttingDown())) return;
    if (postmaster.pid !== this.runningPid) return;
    const { log } = this.#options;
    log.warn('Another program has begun to shut down PostgreSQL; ending all sessions');
    this.#doomed = { postmaster, cause: 'was shut down by another program' };
    if (this.details !== null) await this.#disconnectWalConsumers();
    await stopPostmaster(
      postmaster,
      DEFAULT_SHUTDOWN_TIMEOUTS,
      this.createCheckpointMonitor(),
      log,
    );
  }

  /** Whether the last start ran out of WAL before it reached a consistent state. */
  get lacksWal(): boolean {
    return this.#consistency.phase === 'out of WAL';
  }

  /** False if the data directory is a fresh copy that has never been started. */
  get hasRun(): boolean {
    return this.#hasRun;
  }

  /** Whether the server was last started with client access disabled. */
  get isClientAccessDisabled(): boolean {
    return this.#isClientAccessDisabled;
  }

  /** Sets how often PostgreSQL's state is polled. */
  set pollIntervalMs(value: number) {
    this.#observer.intervalMs = value;
  }

  /** Repeats the inspection if something else has run in the data directory since, and stops that first. */
  async inspectIfChanged(): Promise<void> {
    const { directory } = this.#options;
    if (this.#postmaster !== null) return;
    if ((await readControlFileVersion(directory)) === this.#inspectedVersion) return;
    await killLeftoverProcesses(directory);
    await this.inspect();
  }

  /** Reads the control data of a stopped server. */
  async inspect(): Promise<void> {
    const { directory, binDirectory } = this.#options;
    this.#stopped = null;
    this.#isUnreadable = false;
    try {
      this.#inspectedVersion = await readControlFileVersion(directory);
      const standbySignal = await hasStandbySignal(directory);
      this.#hasRun = !(await hasBackupLabel(directory));
      if (!this.#hasRun) this.#consistency = REPLAYING;
      const read =
        standbySignal && this.#hasRun ? readStandbyControlData : readControlDataWithEndLsn;
      const control = (await hasPostgresData(directory))
        ? await read(directory, binDirectory)
        : null;
      const manualTimeline =
        control === null ? undefined : await this.#options.findManualTimeline?.(control);
      // Putting `standby.signal` back does not make such a server a standby again.
      const role =
        manualTimeline === undefined ? { standbySignal } : { standbySignal: false, manualTimeline };
      this.#stopped = { state: 'stopped', control, ...role };
    } catch (error) {
      this.#isUnreadable = true;
      throw explainPostgresFailure(error, CONTROL_DATA_ERROR_CONTEXT);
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
    const { directory, binDirectory, address } = this.#options;
    const fences = this.#fences.count;
    this.#fences.throwIfFencedSince(fences);
    const delayMs = hasOtherSettings || isClientAccessDisabled ? 0 : restartDelayMs(this.#crashes);
    await sleep(delayMs, undefined, { signal: abort });
    await this.#createMissingTablespaceDirectories();
    await killLeftoverProcesses(directory);
    await removeStalePidFile(directory);
    await removeLeftOverSocketLock(address);
    const isStandby = await hasStandbySignal(directory);
    this.#recoveryBytes = isStandby ? null : await this.#bytesToRecover();
    if (!isStandby) await this.#options.holdSubscriptions?.();
    // There must be no `await` between these checks and the spawn, or a concurrent stop or fencing
    // request could be missed.
    abort.throwIfAborted();
    this.#fences.throwIfFencedSince(fences);
    this.#isClientAccessDisabled = isClientAccessDisabled;
    if (!isStandby && !isClientAccessDisabled) this.#enableWrites(fences);
    this.#isStopRequested = false;
    this.#messages.clear();
    this.#streamFailures.clear();
    this.#consistency = REPLAYING;
    const onLog = (entry: LogEntry): void => this.#handleLogEntry(entry);
    const onMessage = (entry: LogEntry): void => {
      if (isStreamingFailureMessage(entry) || isStreamingEndMessage(entry)) {
        this.#observer.expectStreamEnd();
      }
    };
    const postmaster = new Postmaster({ directory, binDirectory, onLog, onMessage });
    this.#postmaster = postmaster;
    this.#options.meter?.started();
    this.#readyAtMs = Infinity;
    this.#enter('starting');
    this.#ended = this.#watchEnd(postmaster);
    await Promise.race([this.#watchReady(postmaster, isStandby), this.#ended, aborted(abort)]);
    abort.throwIfAborted();
    this.#fences.throwIfFencedSince(fences);
    if (!postmaster.hasExited) return;
    await this.#ended;
    throw explainPostgresFailure(
      new OperatingError('transient', 'ProgramFailed', this.#messages.startupError),
      {
        attempted: 'could not start PostgreSQL',
        fallbackReason: 'StartFailed',
      },
    );
  }

  /** Whether the server is stopped and its control data could not be read. */
  get isUnreadable(): boolean {
    return this.#phase === 'stopped' && this.#isUnreadable;
  }

  /** Whether the server exited because it replayed CREATE TABLESPACE for a missing directory. */
  get lacksDirectory(): boolean {
    return this.#messages.missingDirectories.length > 0;
  }

  /** Creates missing tablespace directories, without which the server would exit again. */
  async #createMissingTablespaceDirectories(): Promise<void> {
    const { missingDirectories: wanted } = this.#messages;
    const [missing] = await createTablespaceDirectories(this.#options.directory, wanted);
    if (missing === undefined) return;
    const detail = `directory "${missing}" does not exist`;
    throw explainPostgresFailure(new OperatingError('transient', 'ProgramFailed', detail), {
      attempted: 'could not replay CREATE TABLESPACE',
      fallbackReason: 'StartFailed',
    });
  }

  /** The log messages since the last start that explain why the server exited. */
  get exitLogMessages(): string {
    return this.#messages.startupError;
  }

  /**
   * Escalates from fast to immediate shutdown to SIGKILL. Returns when all processes have exited.
   */
  async stop(limits = DEFAULT_SHUTDOWN_TIMEOUTS): Promise<void> {
    const { withClientsPaused } = this.#options;
    const stop = async (): Promise<void> => await this.#stop(limits);
    if (withClientsPaused === undefined || this.report.state !== 'primary') await stop();
    else await withClientsPaused(stop);
  }

  async #stop(limits: ShutdownTimeouts): Promise<void> {
    const postmaster = this.#postmaster;
    if (postmaster === null) {
      if (this.#stopped !== null) return;
      const message = 'PostgreSQL is not running, and its control data could not be read';
      throw new OperatingError('transient', 'ControlDataUnreadable', message);
    }
    this.#isStopRequested = true;
    if (this.#mayWrite && this.#options.isDiskHung?.() === true) {
      // Use SIGKILL. With any other signal, the postmaster would block while accessing
      // postmaster.pid and keep its port open.
      this.#options.log.error('The data disk is hung; killing all PostgreSQL processes');
      this.#enter('stopping');
      await Promise.all([postmaster.kill(), this.#ended]);
      return;
    }
    const { report } = this;
    if (this.details !== null) await this.#disconnectWalConsumers();
    this.#enter('stopping');
    if (report.state === 'primary') void this.#watchLastWrite(postmaster, report);
    await stopPostmaster(postmaster, limits, this.createCheckpointMonitor(), this.#options.log);
    await this.#ended;
  }

  async #disconnectWalConsumers(): Promise<void> {
    await disconnectWalConsumers(this.connection).catch((error: unknown) => {
      this.#options.log.info('Could not disconnect subscribers, clones and backups', {
        error: errorMessage(error),
      });
    });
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
      const postmaster = this.#postmaster;
      if (postmaster === null) await killServerProcesses(this.#options.directory);
      else await this.#fence(postmaster, times);
    });
  }

  /** Promotes the standby and returns as soon as it accepts writes. */
  async promote(): Promise<void> {
    const fences = this.#fences.count;
    this.#fences.throwIfFencedSince(fences);
    if (this.#postmaster?.hasExited === false) this.#enableWrites(fences);
    await this.connection.query(PROMOTE_SQL, { timeoutMs: QUERY_TIMEOUT_MS });
    this.#observer.isPromoting = true;
    try {
      await waitForPromotion(this.connection, this.#options.log, () =>
        this.#fences.throwIfFencedSince(fences),
      );
    } finally {
      this.#observer.isPromoting = false;
    }
    await this.#observer.observe();
  }

  /**
   * Reloads the configuration. If `isReported` is true, also schedules a status refresh so that the
   * next report reflects the change.
   */
  async reload({ isReported = true } = {}): Promise<void> {
    await this.#postmaster?.reload();
    if (isReported) this.#observer.expectReload();
  }

  /**
   * Applies new upstream settings. A reload alone does not stop a walreceiver that is between two
   * timelines, which would then continue on its connection to the previous upstream.
   */
  async reconnect(): Promise<void> {
    const receivers = await findWalReceivers(this.#options.directory);
    await this.reload();
    receivers.forEach((pid) => terminateProcess(pid));
  }

  /** Terminates the walreceiver and waits for it to exit. */
  async endStream(abort: AbortSignal): Promise<void> {
    await terminateWalReceiver(this.#options.directory, abort);
  }

  /** Records where the upstream left each earlier timeline. */
  setUpstreamForks(forks: readonly ForkPoint[]): void {
    this.#observer.missedSwitch.setUpstreamForks(forks);
  }

  /** Discards streaming failures that refer to a previous upstream. */
  forgetStreamFailures(): void {
    this.setUpstreamForks([]);
    this.#streamFailures.clear();
  }

  /** Waits until a reloaded setting is visible to new statements. */
  async waitForSetting(name: string, value: string): Promise<void> {
    await waitForSetting(this.connection, name, value);
  }

  /** Refreshes all observations, including those that are normally polled less often. */
  async observe(): Promise<void> {
    await (this.#warm.report === null ? this.#observer.observeAll() : this.#warm.observe());
  }

  /** Refreshes the LSNs and other frequently changing state. */
  async refreshStatus(): Promise<void> {
    await (this.#warm.report === null ? this.#observer.observe() : this.#warm.observe());
  }

  async #fence(postmaster: Postmaster, times: FencingDeadlines): Promise<void> {
    this.#isStopRequested = true;
    const isGone =
      this.#options.isDiskHung?.() === true
        ? postmaster.kill()
        : fencePostmaster(postmaster, times, this.#options.log);
    if (this.#phase !== 'stopping') this.#enter('stopping');
    await isGone;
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
      if (this.#postmaster === null) this.#setMayWrite(false);
      throw error;
    }
  }

  #setMayWrite(mayWrite: boolean): void {
    if (mayWrite === this.#mayWrite) return;
    this.#mayWrite = mayWrite;
    this.#options.onChange();
  }

  /** Detects a manual promotion, so that the lease is enforced in that case too. */
  #observed(): void {
    const isPrimary = this.#observer.running?.state === 'primary' && !this.#isClientAccessDisabled;
    if (isPrimary && this.#postmaster?.hasExited === false) this.#mayWrite = true;
    this.#options.onChange();
  }

  /**
   * The amount of WAL that crash recovery will replay. Null after a clean shutdown or if unknown.
   */
  async #bytesToRecover(): Promise<number | null> {
    const control = this.#stopped?.control ?? null;
    if (control === null || control.clusterState.startsWith('shut down')) return null;
    return await countWalBytesAfterLsn(
      join(this.#options.directory, 'pg_wal'),
      control.checkpointLsn,
    );
  }

  #enter(phase: Phase): void {
    this.#phase = phase;
    this.#options.onChange();
  }

  async #watchReady(postmaster: Postmaster, isStandby: boolean): Promise<void> {
    const { startTimeoutMs, log } = this.#options;
    const slow = setTimeout(() => {
      log.warn('PostgreSQL is still starting', { seconds: startTimeoutMs / 1000 });
    }, startTimeoutMs);
    const readiness = await postmaster.ready(isStandby);
    clearTimeout(slow);
    if (readiness === null) return;
    this.#consistency = { phase: 'reached' };
    await (readiness === 'warm' ? this.#warm : this.#observer).begin();
    if (postmaster.hasExited) this.#endObserving();
    else if (this.#phase === 'starting') this.#enter('running');
    this.#readyAtMs = performance.now();
  }

  async #watchEnd(postmaster: Postmaster): Promise<void> {
    const exit = await postmaster.exited;
    this.#endObserving();
    this.#phase = 'stopping';
    this.#setMayWrite(false);
    // An exit caused by a missing tablespace directory is not counted as a crash, so that several
    // such exits in a row do not trigger the backoff.
    if (this.#isStopRequested) {
      if (exit.code === 0 && this.#readyAtMs !== Infinity) this.#crashes = 0;
    } else if (this.#messages.awaitsRestart && this.#readyAtMs !== Infinity) {
      this.#crashes = 0;
      this.#reportEndedSessions();
    } else if (!this.lacksDirectory) this.#recordCrash(exit);
    try {
      await this.inspect();
    } catch (error) {
      this.#options.log.error("Could not read PostgreSQL's control data and final LSN", {
        error: errorMessage(error),
      });
    }
    this.#postmaster = null;
    this.#lastWritten = null;
    this.#enter('stopped');
  }

  /**
   * Polls for the shutdown checkpoint. `since`, the position before the stop, distinguishes it
   * from the checkpoint of an earlier shutdown.
   */
  async #watchLastWrite(postmaster: Postmaster, since: Position): Promise<void> {
    const { directory, segmentBytes } = this.#options;
    const bytes = segmentBytes?.() ?? null;
    if (bytes === null) return;
    const isNew = (control: ControlData | null): control is ControlData =>
      control !== null &&
      !hasReached(since, positionAt(control, control.endLsn), { diverged: true, unknown: true });
    const beganAtMs = performance.now();
    try {
      let control = await readLastCheckpoint(directory, bytes);
      while (!isNew(control)) {
        await sleep(
          Math.max(SHUT_DOWN_POLL_MS, (performance.now() - beganAtMs) * SHUT_DOWN_POLL_SHARE),
        );
        if (postmaster.hasExited) return;
        control = await readLastCheckpoint(directory, bytes);
      }
      if (postmaster !== this.#postmaster) return;
      this.#lastWritten = { state: 'stopped', control, standbySignal: false };
      this.#options.onChange();
    } catch (error) {
      // This error is not fatal, because the control data is read again after PostgreSQL exits.
      this.#options.log.debug('Could not read the shutdown checkpoint yet', {
        error: errorMessage(error),
      });
    }
  }

  #endObserving(): void {
    this.#observer.end();
    this.#warm.end();
  }

  #recordCrash(exit: PostmasterExit): void {
    this.#crashes = countConsecutiveCrashes(this.#crashes, performance.now() - this.#readyAtMs);
    this.#options.meter?.crashed();
    this.#options.log.error('PostgreSQL exited unexpectedly', { ...exit });
    // A failed start is reported as a persistent problem, not as an interruption.
    if (this.#readyAtMs === Infinity) return;
    if (this.#doomed?.postmaster === this.#postmaster) {
      this.#options.onInterruption?.('Crashed', this.#doomed.cause);
      return;
    }
    const how = exit.signal === null ? `exit code ${exit.code ?? 0}` : `signal ${exit.signal}`;
    const detail = this.#messages.takeCrash() ?? how;
    void this.#reportCrash('Crashed', `exited unexpectedly: ${detail}`);
  }

  #reportEndedSessions(): void {
    const detail = this.#messages.takeCrash() ?? 'a server process crashed';
    void this.#reportCrash('SessionsEnded', `terminated all sessions: ${detail}`);
  }

  async #reportCrash(reason: 'Crashed' | 'SessionsEnded', message: string): Promise<void> {
    const cause = KILLED.test(message)
      ? await this.#memory
          .describeNewKills()
          .catch((error: unknown) => `could not check the memory: ${errorMessage(error)}`)
      : null;
    this.#options.onInterruption?.(reason, cause === null ? message : `${message} (${cause})`);
  }

  #handleLogEntry(entry: LogEntry): void {
    const { severity, level, message, fields } = entry;
    const nowMs = performance.now();
    this.#messages.add(entry);
    this.#consistency = trackConsistency(this.#consistency, entry);
    this.subscriptionErrors.add(entry, nowMs);
    this.incidents.add(entry, nowMs);
    if (isCrashRestartMessage(entry)) {
      this.#reportEndedSessions();
      this.#options.holdSubscriptions?.().catch((error: unknown) => {
        this.#options.log.warn('Could not suspend the subscriptions', {
          error: errorMessage(error),
        });
      });
    }
    if (isStreamingFailureMessage(entry)) this.#streamFailures.add(message, nowMs);
    if (this.#repeated.has(entry, nowMs)) return;
    this.#options.log.log(severity, message, { postgres: level, ...fields });
  }
}

async function aborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  await new Promise<void>((resolve) => {
    signal.addEventListener('abort', () => resolve(), { once: true });
  });
}

/**
 * Removes a stale socket lock file, whose PID may now belong to an unrelated process. This is safe
 * because no other server uses the socket directory.
 */
async function removeLeftOverSocketLock({
  socketDirectory,
  port,
}: LocalPostgresAddress): Promise<void> {
  await rm(join(socketDirectory, `.s.PGSQL.${port}.lock`), { force: true });
}
