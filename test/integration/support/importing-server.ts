/** An instance manager that imports a source, with the test in the place of the operator. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from 'pg';
import { closeForImport } from '../../../src/core/migration/import/settings';
import {
  type ImportOrder,
  type ImportReport,
  type ImportSpec,
} from '../../../src/core/model/types/import';
import { type AssignedTask, type InstanceSettings } from '../../../src/core/model/protocol';
import { FakeLeader } from './fake-leader';
import { InstanceProcess } from './instance-process';

const SETTINGS: InstanceSettings = {
  parameters: { shared_buffers: '32MB', wal_retrieve_retry_interval: '200ms' },
  hba: ['host all all 127.0.0.1/32 scram-sha-256'],
  subnet: '10.0.200.0/24',
  database: 'shop',
  owner: 'shop',
  archive: { compression: 'zstd', timeoutMs: 300_000 },
  retention: { keep: null, maxAgeMs: null },
  inheritedPasswords: 'recorded',
};
const PRIMARY: Extract<AssignedTask, { kind: 'primary' }> = {
  ...{ kind: 'primary', slots: [], checkpointFor: null },
  ...{ contract: null, sync: null, restartFor: null },
};

export class ImportingServer {
  readonly name: string;
  readonly instance: InstanceProcess;
  readonly leader: FakeLeader;
  settings = SETTINGS;
  #attempts = 0;

  static async start(root: string, binDirectory: string): Promise<ImportingServer> {
    const leader = new FakeLeader('new-shop', randomBytes(32), SETTINGS);
    const server = `pg${randomBytes(2).toString('hex')}`;
    const options = { root, cluster: 'new-shop', server, key: leader.key, binDirectory };
    const instance = new InstanceProcess({ ...options, leaderPort: await leader.listen() });
    await instance.start();
    return new ImportingServer(server, instance, leader);
  }

  private constructor(name: string, instance: InstanceProcess, leader: FakeLeader) {
    this.name = name;
    this.instance = instance;
    this.leader = leader;
  }

  async beginCopy(uri: string, changes: Partial<ImportSpec> = {}): Promise<void> {
    this.leader.assign(this.name, { kind: 'wait', because: 'test' });
    await this.leader.until(
      this.name,
      ({ currentAssignment, problem }) => currentAssignment?.task === 'wait' && !problem,
    );
    writeFileSync(join(this.instance.home, 'secrets/import'), `${uri}\n`);
    this.#attempts += 1;
    const spec = { secret: `source-${this.#attempts}`, follow: false, jobs: 2, ...changes };
    this.leader.assign(
      this.name,
      { kind: 'initialise', volumeId: 'v1', import: spec },
      { settings: this.settings },
    );
  }

  /** Returns the error message, or `copied`. */
  async copy(uri: string, changes: Partial<ImportSpec> = {}): Promise<string> {
    await this.beginCopy(uri, changes);
    const { report } = await this.leader.until(
      this.name,
      ({ volume, problem }) => volume.kind === 'tagged' || problem !== null,
      100_000,
    );
    return report.problem?.message ?? 'copied';
  }

  /** Gives an order, and waits for a report in one of the states. */
  async order(
    order: ImportOrder,
    states: readonly ImportReport['state'][],
    sync: typeof PRIMARY.sync = null,
  ): Promise<ImportReport> {
    const settings = order.kind === 'finish' ? this.settings : closeForImport(this.settings);
    const mode = sync === null ? {} : ({ isImportSynchronous: true } as const);
    this.leader.assign(this.name, { ...PRIMARY, sync }, { settings, import: order, ...mode });
    const { report } = await this.leader.until(
      this.name,
      ({ import: each }) =>
        JSON.stringify(each?.order) === JSON.stringify(order) && states.includes(each!.state),
    );
    return report.import!;
  }

  /** Restarts the server as a standby that cannot reach its primary, after the import has ended. */
  async becomeIsolatedStandby(): Promise<void> {
    const { leader, name, instance } = this;
    const systemIdentifier = await this.sql('select system_identifier from pg_control_system()');
    // The instance manager looks for this file when PostgreSQL exits, so it must exist by then.
    writeFileSync(join(instance.volume, 'pgdata/standby.signal'), '');
    leader.assign(name, { kind: 'stop', because: 'test' });
    await leader.until(name, ({ postgres }) => postgres.state === 'stopped');
    const upstream = { server: 'lost', host: '127.0.0.1', port: 1, slot: 'lost', systemIdentifier };
    const task = { kind: 'standby', upstream, slots: [], sync: null, restartFor: null } as const;
    leader.assign(name, task, { settings: this.settings });
    await leader.until(name, ({ postgres }) => postgres.state === 'standby');
  }

  /** Assigns what a primary receives after the import has ended. */
  withdrawOrder(): void {
    this.leader.assign(this.name, PRIMARY, { settings: this.settings });
  }

  async sql(text: string, database = 'shop'): Promise<string> {
    return await this.instance.sql(text, { database });
  }

  /** Returns `admitted`, or the error message. */
  async login(user: string, password: string): Promise<string> {
    const address = { host: '127.0.0.1', port: this.instance.port, database: 'shop' };
    const client = new Client({ ...address, user, password });
    return await client.connect().then(async () => {
      await client.end();
      return 'admitted';
    }, String);
  }

  async remove(): Promise<void> {
    await this.instance.die();
    this.leader.close();
  }
}
