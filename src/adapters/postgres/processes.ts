/**
 * Finds and kills all processes of one PostgreSQL server. Neither the parent PID nor the process
 * group identifies them: backends outlive a killed postmaster as orphans, and each starts its own
 * session (miscinit.c, `InitPostmasterChild`). Instead, the processes and their children are
 * identified by their working directory, which is the data directory (postmaster.c,
 * `ChangeToDataDir`).
 */
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const ROUND_MS = 2;
/**
 * The maximum interval between scans. Killing can take a long time, because a process in
 * uninterruptible sleep (on a hung disk, for example) exits only when its system call returns.
 */
const ROUND_MAX_MS = 500;
const ROUND_GROWTH = 1.1;
/**
 * The index of the terminal field in `/proc/<pid>/stat`. Fields are counted from the end of the
 * command name, because the name may contain spaces. The order is: state, parent, group, session,
 * terminal.
 */
const TERMINAL_FIELD = 4;
const NO_TERMINAL = '0';

/** The process title, with an optional `cluster_name` prefix (ps_status.c). */
const WALRECEIVER = /^postgres: (\S+: )?walreceiver\b/;

/** Returns the PIDs of all PostgreSQL processes running in the given data directory. */
export function findServerProcesses(dataDirectory: string): readonly number[] {
  const path = realPath(dataDirectory);
  return path === null ? [] : [...scanProcesses(path)];
}

/** Returns the PIDs of WAL receivers. PostgreSQL runs at most one at a time. */
export function findWalReceivers(dataDirectory: string): readonly number[] {
  return findServerProcesses(dataDirectory).filter((pid) =>
    WALRECEIVER.test(tryReadFile(`/proc/${String(pid)}/cmdline`) ?? ''),
  );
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
 * Kills all processes and resolves when none remain. The postmaster is killed first so that it
 * cannot fork more. The scan repeats to catch processes that were just forked. The first scan
 * completes synchronously, before the promise is returned.
 */
export async function killServerProcesses(dataDirectory: string): Promise<void> {
  const path = realPath(dataDirectory);
  if (path === null) return;
  killPostmaster(path);
  // No timeout: a surviving process could acknowledge commits, so the server must not be reported
  // as stopped.
  for (let roundMs = ROUND_MS; ; roundMs = Math.min(roundMs * ROUND_GROWTH, ROUND_MAX_MS)) {
    let found = 0;
    for (const pid of scanProcesses(path)) {
      kill(pid);
      found += 1;
    }
    if (found === 0) return;
    await sleep(roundMs);
  }
}

/**
 * Kills the process named in the lock file. The PID may have been reused, so first check that it
 * belongs to this server.
 */
function killPostmaster(path: string): void {
  const pid = Number.parseInt(tryReadFile(join(path, 'postmaster.pid')) ?? '', 10);
  if (pid > 0 && pid !== process.pid && isServerProcess(pid, path)) kill(pid);
}

/**
 * Whether the process belongs to the server. A user's interactive shell in the data directory does
 * not count. Call this immediately before sending a signal, to minimize the risk of PID reuse.
 */
function isServerProcess(pid: number, path: string): boolean {
  const entry = `/proc/${String(pid)}`;
  if (tryReadLink(`${entry}/cwd`) !== path) return false;
  return !hasTerminal(entry) || isPostgres(entry);
}

/**
 * Whether the process has a controlling terminal. PostgreSQL processes started by pgswarm never
 * have one.
 */
function hasTerminal(entry: string): boolean {
  const stat = tryReadFile(`${entry}/stat`);
  if (stat === null) return false;
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields[TERMINAL_FIELD] !== NO_TERMINAL;
}

/**
 * Whether the process runs the `postgres` executable. This detects a server or single-user backend
 * that a user started from a terminal.
 */
function isPostgres(entry: string): boolean {
  return basename(tryReadLink(`${entry}/exe`) ?? '').startsWith('postgres');
}

function realPath(path: string): string | null {
  try {
    return realpathSync(path);
  } catch {
    return null;
  }
}

/** Returns null if the process has exited, is a zombie, or belongs to a different user. */
function tryReadLink(link: string): string | null {
  try {
    return readlinkSync(link);
  } catch {
    return null;
  }
}

function tryReadFile(path: string): string | null {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return null;
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // The process has already exited.
  }
}
