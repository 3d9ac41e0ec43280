/** A temporary data directory, with helpers to run PostgreSQL and clients on it. */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  chmodSync,
  chownSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { findServerProcesses } from '../../../src/adapters/postgres/processes';
import { BareManager } from './bare-manager';
import { freePort } from '../../support/free-port';
import { runAs } from './instance-process';

const POLL_MS = 2;
const PATIENCE_MS = 60_000;

export class BareServer {
  readonly directory: string;
  readonly #root: string;
  readonly #binDirectory: string;
  readonly #port: number;
  readonly #identity = runAs() ?? {};
  readonly #helpers: ChildProcess[] = [];

  /** Initialises a data directory without starting PostgreSQL. */
  static async create(
    binDirectory: string,
    initdbOptions: readonly string[] = [],
  ): Promise<BareServer> {
    return new BareServer(binDirectory, await freePort(), initdbOptions);
  }

  private constructor(binDirectory: string, port: number, initdbOptions: readonly string[]) {
    this.#binDirectory = binDirectory;
    this.#port = port;
    this.#root = mkdtempSync(join(tmpdir(), 'pgswarm-bare-'));
    this.#own(this.#root);
    chmodSync(this.#root, 0o755);
    this.directory = join(this.#root, 'pgdata');
    const options = ['-U', 'postgres', '--auth=trust', '--no-instructions', ...initdbOptions];
    this.#run('initdb', ['-D', this.directory, ...options]);
    const settings = [
      `port = ${port}`,
      "listen_addresses = ''",
      `unix_socket_directories = '${this.directory}'`,
      'max_connections = 100',
      'max_wal_size = 4GB',
      'checkpoint_timeout = 1h',
    ];
    appendFileSync(join(this.directory, 'postgresql.conf'), settings.join('\n'));
  }

  /** The socket address for local clients. */
  get address(): { readonly socketDirectory: string; readonly port: number } {
    return { socketDirectory: this.directory, port: this.#port };
  }

  get postmasterPid(): number {
    return Number(readFileSync(join(this.directory, 'postmaster.pid'), 'utf8').split('\n')[0]);
  }

  get processes(): readonly number[] {
    return findServerProcesses(this.directory);
  }

  /** Starts PostgreSQL without an instance manager. Call `quiet` to stop it. */
  async start(): Promise<void> {
    const postgres = this.#helpProgram('postgres', ['-D', this.directory]);
    await until(() => this.#status === 'ready' || postgres.exitCode !== null);
  }

  async manager(): Promise<BareManager> {
    return await BareManager.begin(this.directory, this.#binDirectory, this.#port);
  }

  /** Waits until all PostgreSQL processes have exited, and returns that time. */
  async gone(): Promise<number> {
    await until(() => this.processes.length === 0);
    return performance.now();
  }

  sql(text: string, database = 'postgres'): string {
    return this.#run('psql', [...this.#psqlOptions, '-d', database, '-c', text]).trim();
  }

  /** Starts sessions that write as fast as possible. */
  async write(sessions: number): Promise<void> {
    this.sql('create table if not exists written (n int)');
    const script = join(this.#root, 'write.sql');
    writeFileSync(script, 'insert into written values (1);\n');
    this.#helpProgram('pgbench', [
      ...['-n', '-c', `${sessions}`, '-f', script, '-T', '1000', '-U', 'postgres'],
      ...['-h', this.directory, '-p', `${this.#port}`, 'postgres'],
    ]);
    const count = "select count(*) from pg_stat_activity where application_name = 'pgbench'";
    await until(() => Number(this.sql(count)) === sessions);
  }

  /** Starts a backend that never waits, so it does not notice if the postmaster dies. */
  async busyBackend(): Promise<number> {
    this.#helpProgram('psql', [...this.#psqlOptions, '-c', 'do $$ begin loop end loop; end $$']);
    const busy = "select pid from pg_stat_activity where query like 'do %' and state = 'active'";
    await until(() => this.sql(busy) !== '');
    return Number(this.sql(busy));
  }

  /** Connects a standby and freezes it. A fast shutdown then waits for its WAL sender. */
  async silentStandby(): Promise<void> {
    const received = mkdtempSync(join(this.#root, 'received-'));
    this.#own(received);
    const standby = this.#helpProgram('pg_receivewal', [
      ...['-D', received, '-U', 'postgres', '-h', this.directory, '-p', `${this.#port}`],
    ]);
    const streaming = "select count(*) from pg_stat_replication where state = 'streaming'";
    await until(() => this.sql(streaming) === '1');
    standby.kill('SIGSTOP');
  }

  /** Starts a program as the same user, outside the data directory. */
  help(program: string, programArguments: readonly string[]): ChildProcess {
    const child = spawn(program, programArguments, {
      ...this.#identity,
      cwd: '/',
      stdio: 'ignore',
    });
    this.#helpers.push(child);
    return child;
  }

  /** Kills all helper processes. */
  async quiet(): Promise<void> {
    for (const helper of this.#helpers.splice(0)) {
      helper.kill('SIGKILL');
      if (helper.exitCode === null && helper.signalCode === null) await once(helper, 'exit');
    }
  }

  /** Kills the instance manager, its watchdog and PostgreSQL, even if they are frozen. */
  async end(manager: BareManager): Promise<void> {
    await this.quiet();
    const left = [manager.watchdogPid, manager.pid, ...this.processes];
    for (const name of ['SIGKILL', 'SIGCONT'] as const) left.forEach((pid) => signal(pid, name));
    await this.gone();
  }

  remove(): void {
    rmSync(this.#root, { recursive: true, force: true });
  }

  get #status(): string | undefined {
    const path = join(this.directory, 'postmaster.pid');
    return existsSync(path) ? readFileSync(path, 'utf8').split('\n')[7]?.trim() : undefined;
  }

  get #psqlOptions(): readonly string[] {
    return [
      ...['-X', '-A', '-t', '-q', '-U', 'postgres', '-d', 'postgres'],
      ...['-h', this.directory, '-p', `${this.#port}`],
    ];
  }

  #helpProgram(name: string, programArguments: readonly string[]): ChildProcess {
    return this.help(join(this.#binDirectory, name), programArguments);
  }

  #run(name: string, programArguments: readonly string[]): string {
    return execFileSync(join(this.#binDirectory, name), programArguments, {
      ...this.#identity,
      cwd: '/',
      encoding: 'utf8',
      stdio: 'pipe',
    });
  }

  #own(path: string): void {
    const { uid, gid } = this.#identity;
    if (uid !== undefined && gid !== undefined) chownSync(path, uid, gid);
  }
}

/** Sends a signal to a process that may already have exited. */
export function signal(pid: number, name: NodeJS.Signals): void {
  try {
    if (pid > 0) process.kill(pid, name);
  } catch {
    // The process has already exited.
  }
}

export async function until(isSo: () => boolean): Promise<void> {
  for (const giveUpAtMs = performance.now() + PATIENCE_MS; !isSo();) {
    if (performance.now() > giveUpAtMs) throw new Error(`timed out waiting for: ${String(isSo)}`);
    await sleep(POLL_MS);
  }
}
