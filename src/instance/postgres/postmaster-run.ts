/**
 * One run of the postmaster, from its spawn until its control data has been read after its exit.
 *
 * Invariant: whatever is true of only one run is stored in an object that is created for that run
 * and is never reset. This class holds what is observed, and `RunState` holds what has been applied.
 * Asynchronous work takes the object before its first `await`, so a late answer changes only the run
 * to which it belongs. Facts that outlive a run, such as the final position, the number of crashes
 * and the fencing state, belong to `LocalPostgres` and `LocalState`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { readLastCheckpoint } from '../../adapters/postgres/last-checkpoint';
import { type LocalConnection } from '../../adapters/postgres/local-connection';
import { type LogEntry } from '../../adapters/postgres/log-line';
import { type ServerDetails } from '../../adapters/postgres/observe';
import { Postmaster, type PostmasterExit } from '../../adapters/postgres/postmaster';
import { disconnectWalConsumers } from '../../adapters/postgres/slots';
import { errorMessage } from '../../core/base/errors';
import { hasReached, type Position, positionAt } from '../../core/postgres/position';
import { type ControlData, type PostgresReport } from '../../core/model/protocol';
import { applyRecoveryLogEntry, EMPTY_RECOVERY_LOG } from '../../core/backups/restore/recovery-log';
import { type CheckpointMonitor } from './checkpoint-progress';
import { PostgresObserver, type PostgresObserverOptions } from './observer';
import { FailureLogCollector } from './server-messages';
import {
  DEFAULT_SHUTDOWN_TIMEOUTS,
  fencePostmaster,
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
import { WarmStandbyObserver, type WarmStandbyObserverOptions } from './warm-observer';
import { type StoppedReport } from './stopped-server';

export interface PostmasterRunOptions extends PostgresObserverOptions, WarmStandbyObserverOptions {
  readonly startTimeoutMs: number;
  /** The WAL segment size, or null if unknown. */
  readonly segmentBytes?: () => number | null;
  /** Whether the data disk has hung for so long that a clean shutdown cannot be expected. */
  readonly isDiskHung?: () => boolean;
}

interface Launch {
  readonly connection: LocalConnection;
  readonly isClientAccessDisabled: boolean;
  readonly recoveryBytes: number | null;
  readonly createCheckpointMonitor: () => CheckpointMonitor;
  readonly onObserved: () => void;
  readonly onLog: (entry: LogEntry) => void;
  /** Called when all processes have exited. The run is over when the result resolves. */
  readonly onExit: (exit: PostmasterExit) => Promise<void>;
}

const SHUT_DOWN_POLL_MS = 5;
/** During a long shutdown, the polling interval grows to this fraction of the elapsed time. */
const SHUT_DOWN_POLL_SHARE = 0.005;

export class PostmasterRun {
  readonly postmaster: Postmaster;
  readonly observer: PostgresObserver;
  readonly messages = new FailureLogCollector();
  readonly streamFailures = new StreamingFailureTracker();
  readonly isClientAccessDisabled: boolean;
  /** Resolves when the run is over. */
  readonly ended: Promise<void>;
  phase: 'starting' | 'running' | 'stopping' | 'over' = 'starting';
  consistency = REPLAYING;
  /** Kept only for the copy of an in-place restore. */
  recoveryLog = EMPTY_RECOVERY_LOG;
  readyAtMs = Infinity;
  isStopRequested = false;
  /** Why the postmaster is exiting without a request, if that is known in advance. */
  exitCause: string | null = null;
  /** The final report of a stopping primary, available once it has written its shutdown checkpoint. */
  lastWritten: StoppedReport | null = null;
  readonly #options: PostmasterRunOptions & Launch;
  /** Observes a standby that accepts no connections. */
  readonly #warm: WarmStandbyObserver;

  /** Spawns the postmaster. */
  constructor(options: PostmasterRunOptions & Launch, pollIntervalMs: number) {
    this.#options = options;
    this.isClientAccessDisabled = options.isClientAccessDisabled;
    const observing = { ...options, onChange: options.onObserved };
    this.observer = new PostgresObserver(observing, options.connection, pollIntervalMs);
    this.#warm = new WarmStandbyObserver(observing);
    this.postmaster = new Postmaster({
      ...options,
      onLog: (entry) => this.#handleLogEntry(entry),
      onMessage: (entry) => {
        if (isStreamingFailureMessage(entry) || isStreamingEndMessage(entry)) {
          this.observer.expectStreamEnd();
        }
      },
    });
    this.ended = this.#watchEnd();
  }

  get report(): PostgresReport {
    const { phase } = this;
    if (phase === 'running') {
      return this.#warm.report ?? this.observer.running ?? { state: 'unknown' };
    }
    const { recoveryBytes } = this.#options;
    return phase === 'starting' ? { state: 'starting', recoveryBytes } : { state: 'stopping' };
  }

  get details(): ServerDetails | null {
    return this.phase === 'running' ? this.observer.details : null;
  }

  get isWarm(): boolean {
    return this.#warm.report !== null;
  }

  /** The postmaster's PID, or null unless PostgreSQL has started and is not being stopped. */
  get runningPid(): number | null {
    return this.phase === 'running' && !this.isStopRequested ? this.postmaster.pid : null;
  }

  /** Whether the server exited because it replayed CREATE TABLESPACE for a missing directory. */
  get lacksDirectory(): boolean {
    return this.messages.missingDirectories.length > 0;
  }

  /** Returns the latest streaming error if streaming has failed persistently, or for `forMs`. */
  findStreamError(forMs?: number): string | null {
    const { isStreaming } = this.observer;
    return this.streamFailures.findPersistentError(performance.now(), isStreaming, forMs);
  }

  /** Discards streaming failures that refer to a previous upstream. */
  forgetStreamFailures(): void {
    this.observer.missedSwitch.setUpstreamForks([]);
    this.streamFailures.clear();
  }

  /** Polls the server now. Details that are normally polled less often are included if `isFull`. */
  async observe(isFull: boolean): Promise<void> {
    if (this.isWarm) await this.#warm.observe();
    else await (isFull ? this.observer.observeAll() : this.observer.observe());
  }

  /** Waits until the server is ready or has exited, and begins to observe it. */
  async awaitReady(isStandby: boolean): Promise<void> {
    const { startTimeoutMs, log } = this.#options;
    const slow = setTimeout(() => {
      log.warn('PostgreSQL is still starting', { seconds: startTimeoutMs / 1000 });
    }, startTimeoutMs);
    const readiness = await this.postmaster.ready(isStandby);
    clearTimeout(slow);
    if (readiness === null) return;
    this.consistency = { phase: 'reached' };
    await (readiness === 'warm' ? this.#warm : this.observer).begin();
    if (!this.postmaster.hasExited && this.phase === 'starting') this.#enter('running');
    this.readyAtMs = performance.now();
  }

  async stop(limits: ShutdownTimeouts, mayWrite: boolean): Promise<void> {
    const { isDiskHung, createCheckpointMonitor, log } = this.#options;
    this.isStopRequested = true;
    if (mayWrite && isDiskHung?.() === true) {
      // Use SIGKILL. With any other signal, the postmaster would block while accessing
      // postmaster.pid and keep its port open.
      log.error('The data disk is hung; killing all PostgreSQL processes');
      this.#enter('stopping');
      await Promise.all([this.postmaster.kill(), this.ended]);
      return;
    }
    const { report } = this;
    if (this.details !== null) await this.#disconnectWalConsumers();
    this.#enter('stopping');
    if (report.state === 'primary') void this.#watchLastWrite(report);
    await stopPostmaster(this.postmaster, limits, createCheckpointMonitor(), log);
    await this.ended;
  }

  async fence(times: FencingDeadlines): Promise<void> {
    this.isStopRequested = true;
    const isGone =
      this.#options.isDiskHung?.() === true
        ? this.postmaster.kill()
        : fencePostmaster(this.postmaster, times, this.#options.log);
    if (this.phase !== 'stopping') this.#enter('stopping');
    await isGone;
  }

  /** Kills a postmaster that handles no signals. Its exit is treated as a crash. */
  async killHung(): Promise<void> {
    this.#options.log.error('The postmaster is hung; killing all PostgreSQL processes');
    this.exitCause = 'was killed, because the postmaster was hung';
    await this.postmaster.kill();
  }

  /**
   * Completes a shutdown that someone else has begun, so that PostgreSQL is restarted. After SIGTERM,
   * it would reject new clients for as long as any session lasts, including the observer's.
   */
  async completeForeignShutdown(): Promise<void> {
    if (!(await this.postmaster.isShuttingDown()) || this.runningPid === null) return;
    const { createCheckpointMonitor, log } = this.#options;
    log.warn('Another program has begun to shut down PostgreSQL; ending all sessions');
    this.exitCause = 'was shut down by another program';
    if (this.details !== null) await this.#disconnectWalConsumers();
    await stopPostmaster(
      this.postmaster,
      DEFAULT_SHUTDOWN_TIMEOUTS,
      createCheckpointMonitor(),
      log,
    );
  }

  async #disconnectWalConsumers(): Promise<void> {
    await disconnectWalConsumers(this.#options.connection).catch((error: unknown) => {
      this.#options.log.info('Could not disconnect subscribers, clones and backups', {
        error: errorMessage(error),
      });
    });
  }

  #enter(phase: PostmasterRun['phase']): void {
    if (this.phase === 'over') return;
    this.phase = phase;
    this.#options.onChange();
  }

  async #watchEnd(): Promise<void> {
    const exit = await this.postmaster.exited;
    this.observer.end();
    this.#warm.end();
    this.#options.connection.close();
    this.phase = 'stopping';
    await this.#options.onExit(exit);
    this.#enter('over');
  }

  /**
   * Polls for the shutdown checkpoint. `since`, the position before the stop, distinguishes it
   * from the checkpoint of an earlier shutdown.
   */
  async #watchLastWrite(since: Position): Promise<void> {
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
        if (this.postmaster.hasExited) return;
        control = await readLastCheckpoint(directory, bytes);
      }
      this.lastWritten = { state: 'stopped', control, standbySignal: false };
      this.#options.onChange();
    } catch (error) {
      // This error is not fatal, because the control data is read again after PostgreSQL exits.
      this.#options.log.debug('Could not read the shutdown checkpoint yet', {
        error: errorMessage(error),
      });
    }
  }

  #handleLogEntry(entry: LogEntry): void {
    this.messages.add(entry);
    if (this.isClientAccessDisabled) {
      this.recoveryLog = applyRecoveryLogEntry(this.recoveryLog, entry);
    }
    this.consistency = trackConsistency(this.consistency, entry);
    if (isStreamingFailureMessage(entry)) this.streamFailures.add(entry.message, performance.now());
    this.#options.onLog(entry);
  }
}
