/** Collects the log messages since the last start that can explain a startup failure or a crash. */
import { type LogEntry } from '../../adapters/postgres/log-line';

const LINES_MAX = 8;
const FAILURES: readonly string[] = ['FATAL', 'PANIC'];
/**
 * Matches error details that PostgreSQL logs at level LOG and omits from the subsequent FATAL
 * message.
 */
const CAUSE_PATTERN = /parameter|could not bind|syntax error|could not (open|write|create)|pg_hba/;
const MISSING_DIRECTORY = /^directory "(\/.+)" does not exist/;
/**
 * Errors from these processes, such as a rejected client or a lost upstream, do not prevent
 * startup.
 */
const IGNORED_BACKENDS: readonly string[] = [
  'client backend',
  'walsender',
  'walreceiver',
  'not initialized',
];

/** Logged when a child process exits unexpectedly (postmaster.c, `LogChildExit`). */
const EXIT = /\(PID \d+\) (was terminated by|exited with)/;
/** Confirms that the preceding exit was a crash (postmaster.c, `HandleChildCrash`). */
const CRASH = 'terminating any other active server processes';
/** Logged when the postmaster restarts all child processes after a crash. */
const CRASH_RESTART_MESSAGE = 'all server processes terminated; reinitializing';

/** Logged instead if the restart is left to pgswarm. */
const CRASH_SHUTDOWN = /^shutting down because "?restart_after_crash"? is off/;

export const isCrashRestartMessage = ({ message }: LogEntry): boolean =>
  message === CRASH_RESTART_MESSAGE;

export class FailureLogCollector {
  /** Whether the postmaster exits only because one of its children has crashed. */
  awaitsRestart = false;
  #sinceStart: string[] = [];
  #exit: string | null = null;
  #crash: string | null = null;

  add({ level, message, fields }: LogEntry): void {
    if (EXIT.test(message)) this.#exit = message;
    this.awaitsRestart ||= CRASH_SHUTDOWN.test(message);
    if (message === CRASH) this.#crash = this.#exit;
    if (IGNORED_BACKENDS.includes(fields['backend'] ?? '')) return;
    if (!FAILURES.includes(level) && !CAUSE_PATTERN.test(message)) return;
    const detail = fields['detail'] === undefined ? '' : `: ${fields['detail']}`;
    this.#sinceStart = [...this.#sinceStart, `${message}${detail}`].slice(-LINES_MAX);
  }

  /**
   * Tablespace directories reported missing during WAL replay (tablespace.c,
   * `create_tablespace_directories`).
   */
  get missingDirectories(): readonly string[] {
    return this.#sinceStart.flatMap((line) => MISSING_DIRECTORY.exec(line)?.[1] ?? []);
  }

  /** Returns and clears the message about the crashed process. Null if there was no crash. */
  takeCrash(): string | null {
    const crash = this.#crash;
    this.#crash = null;
    return crash;
  }

  /** The cause of a failed start. */
  get startupError(): string {
    return this.#sinceStart.join('; ') || 'PostgreSQL exited without logging an error';
  }
}
