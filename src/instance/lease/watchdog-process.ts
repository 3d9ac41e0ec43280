/**
 * The watchdog process. It kills all PostgreSQL processes when its deadline passes or the instance
 * manager exits. It depends only on the pipe from the manager and does almost nothing else, so that
 * it stays small and meets its deadline. It never accesses the data volume.
 *
 * In a container, it is the manager's parent and the only child of PID 1, so the kernel kills
 * PostgreSQL if the watchdog exits, even while the manager hangs. The watchdog of a temporary server
 * is a child of the manager; its arguments are the data directory and the manager's PID.
 *
 * It reads one command per line:
 *
 *   hold <ns> <ms>   kill at <ns> on CLOCK_MONOTONIC, which all local processes share; total
 *                    suspend time in excess of <ms> makes the deadline that much earlier
 *   release          clear the deadline
 *   directory <path> use this resolved, URL-encoded path as the data directory
 *   here             the manager is alive
 *   close            clear the deadline, and do not kill PostgreSQL when the manager exits
 *
 * It prints `ready` once it is active, and `killed <ms>` after a kill that was <ms> late.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { type Duplex, type Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { totalSuspendedMs } from '../../adapters/clock';
import { killServerProcesses, findServerProcesses } from '../../adapters/postgres/processes';

const NS_PER_MS = 1_000_000;
/**
 * The instance manager is considered hung after this many polls without a response. Polls are
 * counted instead of elapsed time, so that a freeze of both the watchdog and the manager counts as
 * only one missed poll.
 */
const MAX_UNANSWERED_POLLS = 10;
const HUNG_TURN_MS = 100;
/**
 * The maximum polling interval. Timers stop while the host is suspended, so polling is needed to
 * detect a suspension promptly. Polling every 10 ms would use 1% of a CPU.
 */
const MAX_POLL_INTERVAL_MS = 50;

interface Manager {
  readonly reply: (line: string) => void;
  /** Returns false if the manager had already exited. */
  readonly kill: () => boolean;
}

class WatchdogProcess {
  /** Null if there is nothing to watch. */
  #directory: string | null;
  readonly #manager: Manager;
  #deadlineNs: bigint | null = null;
  /** The host's cumulative suspend time at the moment the deadline was set. */
  #suspendedMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #hasReceivedMessage = false;

  constructor(directory: string | null, manager: Manager) {
    this.#directory = directory;
    this.#manager = manager;
  }

  /** Starts to read commands, and tells the manager that the watchdog is active. */
  listen(commands: Readable): void {
    raisePriority();
    // The first process scan is the slowest, so run it now rather than at the deadline.
    findServerProcesses(this.#directory ?? '/nonexistent');
    let rest = '';
    commands.setEncoding('utf8').on('data', (part: string) => {
      const lines = (rest + part).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) this.#handleCommand(line);
    });
    this.#manager.reply('ready');
  }

  #handleCommand(order: string): void {
    this.#hasReceivedMessage = true;
    const [word, value, suspended] = order.split(' ');
    if (word === 'close') this.#directory = null;
    if (word === 'release' || word === 'close') this.#deadlineNs = null;
    if (word === 'directory' && value !== undefined) this.#directory = decodeURIComponent(value);
    if (word === 'hold' && value !== undefined) {
      this.#deadlineNs = BigInt(value);
      this.#suspendedMs = suspended === undefined ? totalSuspendedMs() : Number(suspended);
    }
    this.#setTimer();
  }

  async killPostgres(): Promise<void> {
    if (this.#directory !== null) await killServerProcesses(this.#directory);
  }

  #setTimer(): void {
    clearTimeout(this.#timer);
    if (this.#deadlineNs === null) return;
    const leftMs = Math.ceil(-Number(this.#lateNs(this.#deadlineNs)) / NS_PER_MS);
    // After a freeze, the timer fires late while a deadline extension may still be in the pipe.
    // setImmediate lets the event loop read pending input first.
    const look = (): void => void setImmediate(() => void this.#checkDeadline());
    this.#timer = setTimeout(look, Math.min(Math.max(leftMs, 0), MAX_POLL_INTERVAL_MS));
  }

  #lateNs(deadlineNs: bigint): bigint {
    const lostMs = Math.round(totalSuspendedMs() - this.#suspendedMs);
    return process.hrtime.bigint() + BigInt(lostMs * NS_PER_MS) - deadlineNs;
  }

  async #checkDeadline(): Promise<void> {
    if (this.#deadlineNs === null) return;
    const lateNs = this.#lateNs(this.#deadlineNs);
    if (lateNs < 0n) {
      this.#setTimer();
      return;
    }
    this.#deadlineNs = null;
    this.#hasReceivedMessage = false;
    const gone = this.killPostgres();
    this.#manager.reply(`killed ${Math.round(Number(lateNs) / NS_PER_MS)}`);
    if (!(await this.#isManagerResponsive())) this.#killManager();
    await gone;
  }

  async #isManagerResponsive(): Promise<boolean> {
    for (let turn = 0; turn < MAX_UNANSWERED_POLLS; turn += 1) {
      await sleep(HUNG_TURN_MS);
      if (this.#hasReceivedMessage) return true;
    }
    return false;
  }

  /**
   * Kills the instance manager, which causes the container to restart. This also closes the pipe,
   * after which any PostgreSQL process that the manager started at the last moment is killed too.
   */
  #killManager(): void {
    if (!this.#manager.kill()) return;
    logError(
      'Killed PostgreSQL and the instance manager because the instance manager was unresponsive',
    );
  }
}

/** Logs an error in the instance manager's log format. */
function logError(message: string): void {
  const timestamp = new Date().toISOString();
  // The component is still logged as "guard", because existing log filters may depend on that name.
  write(2, JSON.stringify({ component: 'guard', level: 'error', message, timestamp }));
}

function write(descriptor: number, line: string): void {
  try {
    writeSync(descriptor, `${line}\n`);
  } catch {
    // Ignore write errors: fencing must proceed even if the pipe is closed.
  }
}

/** Requests the highest scheduling priority, if permitted. */
function raisePriority(): void {
  try {
    setPriority(constants.priority.PRIORITY_HIGHEST);
  } catch {
    // Unprivileged users cannot raise their priority.
  }
}

/** Runs the instance manager as a child process, and exits with its exit code. */
export async function superviseManager(program: string): Promise<never> {
  const child = spawn(process.execPath, [...process.execArgv, program, 'instance'], {
    stdio: ['inherit', 'inherit', 'inherit', 'pipe'],
    env: { ...process.env, PGSWARM_WATCHDOG_FD: '3' },
  });
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => child.kill(signal));
  const pipe = child.stdio[3] as Duplex;
  // A broken pipe means that the manager has exited, which is handled below.
  pipe.on('error', () => undefined);
  const watchdog = new WatchdogProcess(null, {
    reply: (line) => void pipe.write(`${line}\n`),
    kill: () => child.kill('SIGKILL'),
  });
  watchdog.listen(pipe);
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null];
  await watchdog.killPostgres();
  process.exit(code ?? 128 + constants.signals[signal ?? 'SIGKILL']);
}

function watchParent(): void {
  const [directory = '', managerPid] = process.argv.slice(2);
  const watchdog = new WatchdogProcess(directory, {
    reply: (line) => write(1, line),
    // As long as the manager is still the parent, its PID cannot have been reused.
    kill: () => process.ppid === Number(managerPid) && process.kill(process.ppid, 'SIGKILL'),
  });
  const end = (): void => void watchdog.killPostgres().then(() => process.exit(0));
  process.stdin.on('end', end).on('error', end);
  watchdog.listen(process.stdin);
}

if (require.main === module) watchParent();
