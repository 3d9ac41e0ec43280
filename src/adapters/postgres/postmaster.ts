/**
 * Runs the postmaster as a direct child process. pg_ctl is avoided because it polls only every 100
 * ms. For the signals, see "Shutting Down the Server" in the manual.
 */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { resultWithin } from '../timeout';
import { type LogEntry } from './log-line';
import { LogReader } from './log-reader';
import { killServerProcesses } from './processes';
import { buildLowPriorityCommand, buildProgramEnvironment, resolveProgramPath } from './programs';
import { recordResolvedPath } from './resolved-paths';

export interface PostmasterOptions {
  readonly directory: string;
  readonly binDirectory: string;
  readonly onLog: (entry: LogEntry) => void;
  /** Like `onLog`, but called immediately, without waiting for DETAIL and other parts. */
  readonly onMessage?: (entry: LogEntry) => void;
  /** Run at the lowest CPU priority. */
  readonly isLowPriority?: boolean;
}

export interface PostmasterExit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/**
 * The initial interval between readiness checks. The interval grows during a long startup, such as
 * crash recovery.
 */
const READY_POLL_MS = 3;
const READY_POLL_MAX_MS = 100;
const READY_POLL_GROWTH = 1.02;
/** Line of `postmaster.pid` that holds the status (utils/pidfile.h, `LOCK_FILE_LINE_PM_STATUS`). */
const STATUS_LINE = 8;

/**
 * Matches the message that PostgreSQL logs when recovery reaches a consistent state (see
 * `CheckRecoveryConsistency` in xlogrecovery.c).
 */
const CONSISTENT = /^consistent recovery state reached/;

/**
 * A shell script that changes to the data directory, prints the resolved path, and waits for a line
 * of input before executing PostgreSQL. This ensures that fencing can find the postmaster as soon
 * as it starts, and that PostgreSQL does not start if the instance manager has died in the
 * meantime. The `cwd` option of `spawn` is avoided because it blocks the calling thread if the
 * volume hangs.
 */
const LAUNCH_SCRIPT = 'cd -P "$1" && shift && pwd -P && read -r _ && exec "$@" < /dev/null >&2';

export class Postmaster {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #directory: string;
  /** Resolves when the postmaster and all its child processes have exited. */
  readonly exited: Promise<PostmasterExit>;
  #exit: PostmasterExit | null = null;
  #isConsistent = false;

  constructor(options: PostmasterOptions) {
    const { directory, binDirectory, isLowPriority = false } = options;
    this.#directory = directory;
    const path = resolveProgramPath(binDirectory, 'postgres');
    const command = [...(isLowPriority ? buildLowPriorityCommand(path) : [path]), '-D', directory];
    this.#child = spawn('/bin/sh', ['-c', LAUNCH_SCRIPT, 'sh', directory, ...command], {
      // Use a separate process group so that Ctrl-C reaches only the instance manager, which then
      // shuts down PostgreSQL.
      detached: true,
      stdio: ['pipe', 'pipe', 'pipe'],
      env: buildProgramEnvironment(),
    });
    const reader = new LogReader(options.onLog, (entry) => {
      if (CONSISTENT.test(entry.message)) this.#isConsistent = true;
      options.onMessage?.(entry);
    });
    const { stdin, stdout, stderr } = this.#child;
    // Ignore a broken pipe. It means that the process has exited, and the `exited` promise already
    // reports that.
    stdin.on('error', () => undefined);
    createInterface(stdout).once('line', (resolvedPath) => {
      recordResolvedPath(directory, resolvedPath);
      stdin.end('\n');
    });
    reader.follow(stderr);
    this.exited = this.#watchExit(reader);
  }

  get pid(): number | null {
    return this.#child.pid ?? null;
  }

  get hasExited(): boolean {
    return this.#exit !== null;
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.hasExited) this.#child.kill(signal);
  }

  /**
   * Waits for startup. Returns `ready` once connections are accepted, `warm` once a standby with
   * `hot_standby = off` is consistent, or null if the postmaster exits first.
   */
  async ready(isStandby = true): Promise<'ready' | 'warm' | null> {
    for (let pollMs = READY_POLL_MS; !this.hasExited;) {
      const status = await this.#status();
      if (status === 'ready') return 'ready';
      // The `standby` status does not prove that the server is a warm standby. PostgreSQL also
      // reports it before reaching a consistent state, and during a recovery that ends without a
      // promotion request.
      if (isStandby && status === 'standby' && this.#isConsistent) return 'warm';
      await sleep(pollMs);
      pollMs = Math.min(pollMs * READY_POLL_GROWTH, READY_POLL_MAX_MS);
    }
    return null;
  }

  /** Reloads the configuration, waiting first if the postmaster has only just started. */
  async reload(): Promise<void> {
    // Wait for the postmaster to write its lock file. Before then it may have no SIGHUP handler,
    // and the signal would terminate it.
    while (!this.hasExited && (await this.#lockFile())[0] !== String(this.#child.pid)) {
      await sleep(READY_POLL_MS);
    }
    this.signal('SIGHUP');
  }

  /** Waits for the postmaster to exit. Returns false if it is still running after the timeout. */
  async exitsWithin(milliseconds: number): Promise<boolean> {
    return (await resultWithin(milliseconds, this.exited, null)) !== null;
  }

  /** Kills all server processes. No commit can be acknowledged after this resolves. */
  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await killServerProcesses(this.#directory);
    await this.exited;
  }

  async #status(): Promise<string | null> {
    const lines = await this.#lockFile();
    return lines[0] === String(this.#child.pid) ? (lines[STATUS_LINE - 1]?.trim() ?? null) : null;
  }

  async isShuttingDown(): Promise<boolean> {
    return (await this.#status()) === 'stopping';
  }

  /** Returns the lines of `postmaster.pid`, which may be left over from a previous process. */
  async #lockFile(): Promise<readonly string[]> {
    const path = join(this.#directory, 'postmaster.pid');
    return (await readFile(path, 'utf8').catch(() => '')).split('\n');
  }

  async #watchExit(reader: LogReader): Promise<PostmasterExit> {
    const exit = await new Promise<PostmasterExit>((resolve) => {
      this.#child.on('error', () => resolve({ code: null, signal: null }));
      this.#child.on('exit', (code, signal) => resolve({ code, signal }));
    });
    // Kill any remaining backends, which can outlive the postmaster after an unclean exit.
    if (exit.code !== 0) await killServerProcesses(this.#directory);
    reader.flush();
    this.#exit = exit;
    return exit;
  }
}
