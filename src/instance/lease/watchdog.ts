/**
 * Controls the watchdog, a small process that kills PostgreSQL when the lease deadline passes, even
 * if the instance manager hangs.
 */
import { spawn } from 'node:child_process';
import { Socket } from 'node:net';
import { extname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { type Readable, type Writable } from 'node:stream';
import { elapsedMs, totalSuspendedMs } from '../../adapters/clock';
import { type Log } from '../../adapters/log';
import { getCachedRealPath, onResolvedPathChange } from '../../adapters/postgres/resolved-paths';

export interface Watchdog {
  /**
   * Sets the deadline for killing all PostgreSQL processes. `deadlineMs` uses the caller's
   * `elapsedMs` clock.
   */
  setDeadline(deadlineMs: number): void;
  /** Clears the deadline when PostgreSQL cannot accept writes. */
  release(): void;
  /** False if the watchdog has exited or failed to start. A primary must not run without it. */
  readonly isAlive: boolean;
  close(): void;
}

export interface WatchdogOptions {
  /** PostgreSQL's data directory; it need not exist yet. */
  readonly directory: string;
  readonly log: Log;
  /** The pipe to a watchdog that is this process's parent. If absent, a child is started. */
  readonly descriptor?: number | undefined;
  /** Called when the watchdog exits. `isAlive` is then false until a child has been restarted. */
  readonly onEnd: () => void;
  /** Called when `isAlive` becomes true. */
  readonly onReady?: () => void;
  /**
   * Called after the watchdog kills a PostgreSQL server that was still running when the lease
   * expired.
   */
  readonly onKill?: () => void;
}

export function startWatchdog(options: WatchdogOptions): Watchdog {
  return new SupervisedWatchdog(options);
}

/**
 * These options keep the watchdog's private memory at 6 to 10 MB, which is the baseline for
 * Node.js.
 */
const NODE_OPTIONS = ['--max-semi-space-size=1', '--always-sparkplug', '--v8-pool-size=0'];
const PROGRAM = join(__dirname, `watchdog-process${extname(__filename)}`);
/** Options that enable a TypeScript loader in the watchdog. Empty when running compiled code. */
const LOADER = PROGRAM.endsWith('.ts') ? loaderOfSources(process.execArgv) : [];
/**
 * Returns the Node.js options that let the watchdog run from TypeScript sources. Reuses this
 * process's options, if it has any.
 */
function loaderOfSources(own: readonly string[]): readonly string[] {
  return own.length > 0 ? own : ['--require', 'ts-node/register/transpile-only'];
}

/** Initial delay before restarting a watchdog that exits during startup. */
const RETRY_MS = 50;
const RETRY_MAX_MS = 5000;
const NS_PER_MS = 1_000_000;

class SupervisedWatchdog implements Watchdog {
  readonly #options: WatchdogOptions;
  readonly #unsubscribe: () => void;
  #commands: Writable | null = null;
  #isReady = false;
  #isClosed = false;
  #retryMs = RETRY_MS;
  #retry: NodeJS.Timeout | undefined;
  /** The latest deadline, or `Infinity` after a release. It is resent to a restarted watchdog. */
  #deadlineMs: number | null = null;

  constructor(options: WatchdogOptions) {
    this.#options = options;
    this.#unsubscribe = onResolvedPathChange((directory) => {
      if (directory === options.directory) this.#sendDirectory();
    });
    if (options.descriptor === undefined) this.#start();
    else this.#attach(options.descriptor);
  }

  get isAlive(): boolean {
    return this.#isReady;
  }

  setDeadline(deadlineMs: number): void {
    if (deadlineMs === this.#deadlineMs) return;
    this.#deadlineMs = deadlineMs;
    this.#sendDeadline();
  }

  release(): void {
    this.setDeadline(Infinity);
  }

  close(): void {
    this.#isClosed = true;
    this.#isReady = false;
    this.#unsubscribe();
    clearTimeout(this.#retry);
    this.#commands?.end('close\n');
  }

  #sendDirectory(): void {
    const directory = getCachedRealPath(this.#options.directory);
    this.#commands?.write(`directory ${encodeURIComponent(directory)}\n`);
  }

  #attach(descriptor: number): void {
    const pipe = new Socket({ fd: descriptor });
    this.#connect(pipe, pipe);
    this.#sendDirectory();
    pipe.once('close', () => this.#ended({}));
    // The pipe must not keep the manager from exiting.
    pipe.unref();
  }

  #connect(commands: Writable, replies: Readable): void {
    this.#commands = commands;
    // A broken pipe means that the watchdog exited, which the caller handles.
    commands.on('error', () => undefined);
    createInterface(replies)
      .on('line', (line) => this.#handleMessage(line))
      .on('error', () => undefined);
  }

  #sendDeadline(): void {
    const deadlineMs = this.#deadlineMs;
    if (deadlineMs === null) return;
    const order =
      deadlineMs === Infinity
        ? 'release'
        : `hold ${monotonicNs(deadlineMs)} ${Math.round(totalSuspendedMs())}`;
    this.#commands?.write(`${order}\n`);
  }

  #start(): void {
    const directory = getCachedRealPath(this.#options.directory);
    const programArguments = [...NODE_OPTIONS, ...LOADER, PROGRAM, directory, String(process.pid)];
    const child = spawn(process.execPath, programArguments, {
      cwd: __dirname,
      // Keep a terminal's Ctrl-C from reaching the watchdog.
      detached: true,
      stdio: ['pipe', 'pipe', 'inherit'],
      // Use a clean environment so that no inherited variable affects Node.js. A single thread
      // needs only one malloc arena.
      env: { MALLOC_ARENA_MAX: '1' },
    });
    this.#connect(child.stdin, child.stdout);
    child.once('error', (error) => this.#ended({ error: error.message }));
    child.once('exit', (code, signal) => this.#ended({ code, signal }));
    this.#sendDeadline();
  }

  #handleMessage(line: string): void {
    if (this.#isClosed) return;
    const [word, value] = line.split(' ');
    if (word === 'ready') {
      this.#isReady = true;
      this.#retryMs = RETRY_MS;
      this.#options.onReady?.();
    }
    if (word === 'killed') {
      // The watchdog has cleared its deadline and will kill this process next unless it gets a
      // response.
      this.#deadlineMs = null;
      this.#commands?.write('here\n');
      this.#options.onKill?.();
      this.#options.log.error('The watchdog killed PostgreSQL because the lease expired', {
        lateMs: Number(value),
      });
    }
  }

  #ended(how: Readonly<Record<string, unknown>>): void {
    if (this.#isClosed || this.#commands === null) return;
    this.#commands = null;
    this.#isReady = false;
    if (this.#options.descriptor === undefined) {
      this.#options.log.error('The PostgreSQL watchdog exited; restarting it', how);
      this.#retry = setTimeout(() => this.#start(), this.#retryMs);
      this.#retryMs = Math.min(this.#retryMs * 2, RETRY_MAX_MS);
    } else {
      this.#options.log.error('The PostgreSQL watchdog exited; the container must be restarted');
    }
    this.#options.onEnd();
  }
}

/**
 * Converts a deadline from the `elapsedMs` clock to CLOCK_MONOTONIC, assuming that the host is not
 * suspended before the deadline. CLOCK_MONOTONIC is read first, so that a delay between reading the
 * two clocks makes the deadline earlier, never later.
 */
function monotonicNs(deadlineMs: number): bigint {
  const nowNs = process.hrtime.bigint();
  const leftMs = deadlineMs - elapsedMs();
  return leftMs === -Infinity ? 0n : nowNs + BigInt(Math.round(leftMs * NS_PER_MS));
}
