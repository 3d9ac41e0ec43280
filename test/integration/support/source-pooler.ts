/** A PgBouncer in front of an import's source. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from 'pg';
import { eventually } from '../../support/eventually';
import { freePort } from '../../support/free-port';
import { type ImportSource } from './import-source';
import { runAs } from './instance-process';

export const PGBOUNCER = '/usr/sbin/pgbouncer';

export class SourcePooler {
  readonly #port: number;
  readonly #process: ChildProcess;
  readonly #exited: Promise<unknown>;
  readonly #clients: Client[] = [];

  static async start(
    directory: string,
    source: ImportSource,
    settings: Readonly<Record<string, string | number | undefined>>,
  ): Promise<SourcePooler> {
    const port = await freePort();
    const file = join(directory, `pooler-${port}.ini`);
    const lines = [
      ...['[databases]', `* = host=127.0.0.1 port=${source.port} user=admin`, '[pgbouncer]'],
      ...['listen_addr = 127.0.0.1', `listen_port = ${port}`, 'unix_socket_dir ='],
      'auth_type = any',
      ...Object.entries(settings).map(([name, value]) => `${name} = ${value}`),
    ];
    writeFileSync(file, `${lines.join('\n')}\n`);
    const child = spawn(PGBOUNCER, [file], { ...runAs(), cwd: '/', stdio: 'ignore' });
    const pooler = new SourcePooler(port, child);
    await eventually(async () => await pooler.connect('postgres'));
    return pooler;
  }

  private constructor(port: number, child: ChildProcess) {
    this.#port = port;
    this.#process = child;
    this.#exited = once(child, 'exit');
  }

  uri(database: string): string {
    return `postgresql://admin@127.0.0.1:${this.#port}/${database}`;
  }

  async connect(database: string): Promise<Client> {
    const client = new Client(this.uri(database));
    // Queries report a lost connection.
    client.on('error', () => undefined);
    await client.connect();
    this.#clients.push(client);
    return client;
  }

  /** Makes the pool open `size` server connections, and leaves them idle. */
  async fill(database: string, size: number): Promise<void> {
    const holders: Client[] = [];
    while (holders.length < size - 1) {
      const holder = await this.connect(database);
      await holder.query('begin');
      holders.push(holder);
    }
    await (await this.connect(database)).query('select');
    for (const holder of holders) await holder.query('commit');
  }

  async stop(): Promise<void> {
    for (const client of this.#clients.splice(0)) await client.end();
    this.#process.kill('SIGKILL');
    await this.#exited;
  }
}
