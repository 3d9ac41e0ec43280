/**
 * Finds and kills all processes of one PostgreSQL server. Neither the parent PID nor the process
 * group identifies them: backends outlive a killed postmaster as orphans, and each starts its own
 * session (miscinit.c, `InitPostmasterChild`). Instead, the processes and their children are
 * identified by their working directory, which is the data directory (postmaster.c,
 * `ChangeToDataDir`).
 *
 * Fencing must work while the data volume hangs or returns errors. The scan therefore reads only
 * symbolic links in `/proc`, which the kernel answers from memory. It avoids `cmdline` and `stat`,
 * which wait for locks that a process can hold during I/O. The scan is synchronous, because a hung
 * volume can occupy all of Node's I/O threads.
 */
import { readdirSync, readlinkSync } from 'node:fs';
import { readFile, realpath } from 'node:fs/promises';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fallbackIfNotFound } from '../files/missing';
import { getCachedRealPath, recordResolvedPath } from './resolved-paths';

const ROUND_MS = 2;
/**
 * The maximum interval between scans. Killing can take a long time, because a process in
 * uninterruptible sleep (on a hung disk, for example) exits only when its system call returns.
 */
const ROUND_MAX_MS = 500;
const ROUND_GROWTH = 1.1;
const TERMINAL = /^\/dev\/(pts\/|tty|console)/;
const STANDARD_STREAMS = [0, 1, 2];

/**
 * Matches a WAL receiver's process title, with an optional `cluster_name` prefix (see ps_status.c).
 */
const WALRECEIVER = /^postgres: (\S+: )?walreceiver\b/;
const CHECKPOINTER = /^postgres: (\S+: )?checkpointer\b/;

/** Returns the PIDs of all PostgreSQL processes running in the given data directory. */
export function findServerProcesses(dataDirectory: string): readonly number[] {
  return [...scanProcesses(getCachedRealPath(dataDirectory))];
}

/**
 * Returns the PIDs of WAL receivers. PostgreSQL runs at most one at a time. Reading a process title
 * can block while that process waits for the disk, so fencing must not use this function.
 */
export const findWalReceivers = async (dataDirectory: string): Promise<readonly number[]> =>
  await findByTitle(dataDirectory, WALRECEIVER);

/** Like `findWalReceivers`, for the checkpointer. */
export const findCheckpointers = async (dataDirectory: string): Promise<readonly number[]> =>
  await findByTitle(dataDirectory, CHECKPOINTER);

/** Like `findWalReceivers`, for the sessions that are waiting for a lock during their login. */
export const findWaitingLogins = async (dataDirectory: string): Promise<readonly number[]> =>
  await findByTitle(dataDirectory, /^postgres: .* (authentication|startup) waiting[\0 ]/);

async function findByTitle(dataDirectory: string, title: RegExp): Promise<readonly number[]> {
  const found: number[] = [];
  for (const pid of findServerProcesses(dataDirectory)) {
    if (title.test(await readProcessFile(pid, 'cmdline'))) found.push(pid);
  }
  return found;
}

/** Reads a file in `/proc/PID`. Returns an empty string if the process has exited. */
export async function readProcessFile(pid: number, name: string): Promise<string> {
  try {
    return await readFile(`/proc/${String(pid)}/${name}`, 'utf8');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ESRCH') return '';
    throw error;
  }
}

/**
 * Yields the server's PIDs as they are found. The caller can then kill each process immediately, so
 * that it no longer competes with the scan for CPU time.
 */
function* scanProcesses(path: string): Generator<number> {
  for (const name of readdirSync('/proc')) {
    const pid = /^\d+$/.test(name) ? Number(name) : process.pid;
    if (pid !== process.pid && isServerProcess(pid, path)) yield pid;
  }
}

/**
 * Kills all of the server's processes without accessing the data volume, and resolves when none
 * remain. The scan repeats to catch processes that were just forked. The first scan completes
 * synchronously, before the promise is returned.
 */
export async function killServerProcesses(dataDirectory: string): Promise<void> {
  const path = getCachedRealPath(dataDirectory);
  // This loop has no timeout. The server must not be reported as stopped while a surviving process
  // could still acknowledge commits.
  for (let roundMs = ROUND_MS; ; roundMs = Math.min(roundMs * ROUND_GROWTH, ROUND_MAX_MS)) {
    let found = 0;
    for (const pid of scanProcesses(path)) {
      signalProcess(pid, 'SIGKILL');
      found += 1;
    }
    if (found === 0) return;
    await sleep(roundMs);
  }
}

/**
 * Kills leftover processes started by a previous instance manager or by a user. Do not use this
 * function for fencing, because it accesses the volume to resolve the path.
 */
export async function killLeftoverProcesses(dataDirectory: string): Promise<void> {
  const path = await realpath(dataDirectory).catch(fallbackIfNotFound(null));
  if (path !== null) recordResolvedPath(dataDirectory, path);
  await killServerProcesses(dataDirectory);
}

/**
 * Whether the process belongs to the server. A user's interactive shell in the data directory does
 * not count. Call this immediately before sending a signal, to minimize the risk of PID reuse.
 */
function isServerProcess(pid: number, path: string): boolean {
  const entry = `/proc/${String(pid)}`;
  const directory = tryReadLink(`${entry}/cwd`);
  // The kernel appends "(deleted)" if the directory was removed, or if a network file system
  // reports it as stale.
  if (directory !== path && directory !== `${path} (deleted)`) return false;
  return isPostgres(entry) || !hasTerminal(entry);
}

/**
 * Whether any of the process's standard streams is a terminal. This is never the case for processes
 * started by pgswarm.
 */
function hasTerminal(entry: string): boolean {
  return STANDARD_STREAMS.some((fd) => TERMINAL.test(tryReadLink(`${entry}/fd/${fd}`) ?? ''));
}

/**
 * Whether the process runs the `postgres` executable. This detects a server or single-user backend
 * that a user started from a terminal.
 */
function isPostgres(entry: string): boolean {
  return basename(tryReadLink(`${entry}/exe`) ?? '').startsWith('postgres');
}

/**
 * Reads a symbolic link in `/proc`. Returns null if the process has exited, is a zombie, or belongs
 * to a different user.
 */
function tryReadLink(link: string): string | null {
  try {
    return readlinkSync(link);
  } catch {
    return null;
  }
}

export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has already exited.
  }
}
