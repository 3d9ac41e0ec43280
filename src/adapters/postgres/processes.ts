/**
 * Finds and kills all processes of one PostgreSQL server. Neither the parent PID nor the process
 * group identifies them: backends outlive a killed postmaster as orphans, and each starts its own
 * session (miscinit.c, `InitPostmasterChild`). However, they and their children all have the data
 * directory as their working directory (postmaster.c, `ChangeToDataDir`).
 */
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const ROUND_MS = 2;
/** A process in uninterruptible sleep (a hung disk) dies only when its system call returns. */
const ROUND_MAX_MS = 500;
const ROUND_GROWTH = 1.1;
/**
 * Index among the fields of `/proc/<pid>/stat` that follow the command name, which may contain any
 * character: state, parent, group, session, terminal.
 */
const TERMINAL_FIELD = 4;
const NO_TERMINAL = '0';

/** The process title, with an optional `cluster_name` prefix (ps_status.c). */
const WALRECEIVER = /^postgres: (\S+: )?walreceiver\b/;

/** Returns the PIDs of the server running in this data directory. */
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
 * Yields lazily, so that each process can be killed immediately and stops competing with the scan
 * for CPU.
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

/** Verifies the PID from the lock file first, because it may have been reused. */
function killPostmaster(path: string): void {
  const pid = Number.parseInt(tryReadFile(join(path, 'postmaster.pid')) ?? '', 10);
  if (pid > 0 && pid !== process.pid && isServerProcess(pid, path)) kill(pid);
}

/**
 * Call immediately before signalling, so that the PID has no time to be reused. A user's
 * interactive shell in the data directory is excluded.
 */
function isServerProcess(pid: number, path: string): boolean {
  const entry = `/proc/${String(pid)}`;
  if (tryReadLink(`${entry}/cwd`) !== path) return false;
  return !hasTerminal(entry) || isPostgres(entry);
}

/** pgswarm starts PostgreSQL without a controlling terminal, so its children have none either. */
function hasTerminal(entry: string): boolean {
  const stat = tryReadFile(`${entry}/stat`);
  if (stat === null) return false;
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields[TERMINAL_FIELD] !== NO_TERMINAL;
}

/** A user may have started the server, or single-user mode, from a terminal. */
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
