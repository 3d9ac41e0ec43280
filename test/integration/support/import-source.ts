/**
 * A PostgreSQL server to import from, reached over TCP with passwords. Set `PGSWARM_TEST_SOURCE_BIN`
 * to use a different version than the cluster's.
 */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, chownSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from 'pg';
import { eventually } from '../../support/eventually';
import { freePort } from '../../support/free-port';
import { runAs } from './instance-process';

export const SOURCE_PASSWORD = "p@ss:w\\o'rd/#";

export class ImportSource {
  readonly port: number;
  readonly #directory: string;
  readonly #spawn: () => ChildProcess;
  #postgres: ChildProcess;

  static async start(
    directory: string,
    binDirectory: string,
    bin = process.env['PGSWARM_TEST_SOURCE_BIN'] ?? binDirectory,
  ): Promise<ImportSource> {
    const options = { ...runAs(), cwd: '/', stdio: 'ignore' } as const;
    const port = await freePort();
    mkdirSync(directory, { mode: 0o700 });
    chownSync(directory, options.uid ?? -1, options.gid ?? -1);
    const initdb = ['-D', directory, '-U', 'admin', '-E', 'UTF8', '--locale=C', '--nosync'];
    execFileSync(join(bin, 'initdb'), initdb, options);
    appendFileSync(
      join(directory, 'postgresql.conf'),
      `\nport = ${port}\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = ''
wal_level = logical\nmax_prepared_transactions = 2\nwork_mem = 7MB\nfsync = off\n`,
    );
    const hba = 'host all admin 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 md5\n';
    writeFileSync(join(directory, 'pg_hba.conf'), hba);
    const source = new ImportSource(port, directory, () =>
      spawn(join(bin, 'postgres'), ['-D', directory], options),
    );
    await eventually(async () => await source.sql('select'));
    return source;
  }

  private constructor(port: number, directory: string, start: () => ChildProcess) {
    this.port = port;
    this.#directory = directory;
    this.#spawn = start;
    this.#postgres = start();
  }

  uri(user: string, password = SOURCE_PASSWORD): string {
    return `postgresql://${user}:${encodeURIComponent(password)}@127.0.0.1:${this.port}/postgres`;
  }

  async connect(database: string, user = 'admin'): Promise<Client> {
    const { port } = this;
    const client = new Client({
      host: '127.0.0.1',
      port,
      user,
      database,
      password: SOURCE_PASSWORD,
    });
    // A cutover terminates sessions. Their queries report the error.
    client.on('error', () => undefined);
    await client.connect();
    return client;
  }

  /** Returns the last result in the format of `psql -At`. */
  async sql(text: string, database = 'postgres'): Promise<string> {
    const client = await this.connect(database);
    try {
      const types = { getTypeParser: () => String };
      const results = [await client.query<string[]>({ text, rowMode: 'array', types })].flat();
      return (results.at(-1)?.rows ?? []).map((row) => row.join('|')).join('\n');
    } finally {
      await client.end();
    }
  }

  /** Copies the files as a disk snapshot would, and returns a function that reverts to them. */
  async snapshot(): Promise<() => Promise<void>> {
    const copy = `${this.#directory}.snapshot`;
    await this.#whileStopped(() => execFileSync('cp', ['-a', this.#directory, copy]));
    return async () =>
      await this.#whileStopped(() => {
        rmSync(this.#directory, { recursive: true });
        renameSync(copy, this.#directory);
      });
  }

  /** Needs PostgreSQL 12 or later. */
  async restartAsStandby(): Promise<void> {
    await this.#whileStopped(() => writeFileSync(join(this.#directory, 'standby.signal'), ''));
  }

  async #whileStopped(change: () => unknown): Promise<void> {
    await this.stop();
    change();
    this.#postgres = this.#spawn();
    await eventually(async () => await this.sql('select'));
  }

  async stop(): Promise<void> {
    if (this.#postgres.killed) return;
    this.#postgres.kill('SIGQUIT');
    await once(this.#postgres, 'exit');
  }
}
