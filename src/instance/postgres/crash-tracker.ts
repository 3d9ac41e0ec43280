/** Counts and reports the crashes of PostgreSQL. */
import { type PostmasterExit } from '../../adapters/postgres/postmaster';
import { type Log } from '../../adapters/log';
import { OutOfMemoryDetector } from '../../adapters/out-of-memory';
import { errorMessage } from '../../core/base/errors';
import { type PostgresMetricsRecorder } from '../instance-metrics';
import { countConsecutiveCrashes } from './restart-backoff';
import { type PostmasterRun } from './postmaster-run';

export interface CrashTrackerOptions {
  /** The recorder for PostgreSQL lifecycle metrics. If absent, no metrics are recorded. */
  readonly meter?: PostgresMetricsRecorder;
  readonly log: Log;
  /**
   * Called when the server or all its sessions terminate unexpectedly. `message` is worded to
   * follow the word "PostgreSQL".
   */
  readonly onInterruption?: (reason: 'Crashed' | 'SessionsEnded', message: string) => void;
}

const KILLED = /signal (9|SIGKILL)\b/;

export class CrashTracker {
  /** The number of consecutive crashes. */
  count = 0;
  readonly #options: CrashTrackerOptions;
  readonly #memory = new OutOfMemoryDetector();

  constructor(options: CrashTrackerOptions) {
    this.#options = options;
  }

  recordExit(run: PostmasterRun, exit: PostmasterExit): void {
    const wasReady = run.readyAtMs !== Infinity;
    // An exit caused by a missing tablespace directory is not counted as a crash, so that several
    // such exits in a row do not trigger the backoff.
    if (run.isStopRequested) {
      if (exit.code === 0 && wasReady) this.count = 0;
    } else if (run.messages.awaitsRestart && wasReady) {
      this.count = 0;
      this.reportEndedSessions(run);
    } else if (!run.lacksDirectory) this.#recordCrash(run, exit);
  }

  reportEndedSessions({ messages }: PostmasterRun): void {
    const detail = messages.takeCrash() ?? 'a server process crashed';
    void this.#report('SessionsEnded', `terminated all sessions: ${detail}`);
  }

  #recordCrash({ readyAtMs, exitCause, messages }: PostmasterRun, exit: PostmasterExit): void {
    this.count = countConsecutiveCrashes(this.count, performance.now() - readyAtMs);
    this.#options.meter?.crashed();
    this.#options.log.error('PostgreSQL exited unexpectedly', { ...exit });
    // A failed start is reported as a persistent problem, not as an interruption.
    if (readyAtMs === Infinity) return;
    const how = exit.signal === null ? `exit code ${exit.code ?? 0}` : `signal ${exit.signal}`;
    void this.#report(
      'Crashed',
      exitCause ?? `exited unexpectedly: ${messages.takeCrash() ?? how}`,
    );
  }

  async #report(reason: 'Crashed' | 'SessionsEnded', message: string): Promise<void> {
    const cause = KILLED.test(message)
      ? await this.#memory
          .describeNewKills()
          .catch((error: unknown) => `could not check the memory: ${errorMessage(error)}`)
      : null;
    this.#options.onInterruption?.(reason, cause === null ? message : `${message} (${cause})`);
  }
}
