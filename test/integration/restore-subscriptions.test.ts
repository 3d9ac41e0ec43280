/**
 * Restores a subscriber into a new cluster. The copy must leave the publisher's replication slots
 * to the original subscriber, because a publisher never resends the changes that a slot has passed.
 */
import { randomBytes } from 'node:crypto';
import {
  appendFileSync,
  chmodSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type BackupInstruction } from '../../src/core/model/types/backup';
import { subscriptionPasswordFile } from '../../src/core/base/names';
import {
  type AssignedTask,
  type InstanceSettings,
  type Report,
} from '../../src/core/model/protocol';
import { buildBootstrapRestoreConfig } from '../../src/core/backups/restore/bootstrap';
import { type SubscriptionSpec } from '../../src/core/model/spec/spec';
import { eventually } from '../support/eventually';
import { BareServer, until } from './support/bare-server';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary } from './support/reports';

const PRIMARY: AssignedTask = {
  ...{ kind: 'primary', slots: [], checkpointFor: null },
  ...{ contract: null, sync: null, restartFor: null },
};
const RESTORE: AssignedTask = {
  kind: 'initialise',
  volumeId: 'v2',
  restore: buildBootstrapRestoreConfig({ volume: 'source', target: { immediate: true } }),
};
const BACKUP: BackupInstruction = {
  ...{ id: '20261121T010000Z', method: 'base', parent: null, format: 'tar' },
  ...{ compression: 'zstd', bytesPerSecondMax: null, because: 'test' },
};
const TABLES = 'create table manual (n int primary key); create table declared (n int primary key)';
const ENABLED = 'select subname from pg_subscription where subenabled order by 1';
const rowsOf = (table: string): string => `select array_agg(n order by n) from ${table}`;

const settingsOf = (subscriptions: readonly SubscriptionSpec[]): InstanceSettings => ({
  parameters: { shared_buffers: '32MB', wal_retrieve_retry_interval: '100ms' },
  ...{ hba: [], subnet: '10.0.200.0/24', database: 'app', owner: 'app' },
  archive: { compression: 'zstd', timeoutMs: 300_000 },
  retention: { keep: null, maxAgeMs: null },
  logical: { publications: [], subscriptions },
});

interface Cluster {
  readonly leader: FakeLeader;
  readonly server: InstanceProcess;
}

describe('the subscriptions of a cluster that was restored from an archive', function () {
  this.timeout(180_000);

  const binDirectory = findBinDirectory();
  const clusters: Cluster[] = [];
  let root = '';
  let publisher: BareServer;
  let declared: SubscriptionSpec;
  let production: Cluster;

  /** Every cluster has the same name, so that its slot names are those of production. */
  async function start(
    directory: string,
    subscriptions: readonly SubscriptionSpec[],
    source?: string,
  ): Promise<Cluster> {
    mkdirSync(join(root, directory), { recursive: true });
    const leader = new FakeLeader('reports', randomBytes(32), settingsOf(subscriptions));
    const server = new InstanceProcess({
      ...{ root: join(root, directory), cluster: 'reports', server: 'pg1', key: leader.key },
      ...{ leaderPort: await leader.listen(), binDirectory: binDirectory ?? '' },
    });
    clusters.push({ leader, server });
    writeFileSync(join(server.home, 'secrets', subscriptionPasswordFile('copy')), 'secret');
    if (source !== undefined) server.variables = { PGSWARM_SOURCE_DIR: source };
    await server.start();
    leader.assign('pg1', source === undefined ? { kind: 'initialise', volumeId: 'v1' } : RESTORE);
    await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    leader.assign('pg1', PRIMARY);
    await leader.until('pg1', isPrimary);
    return { leader, server };
  }

  const publish = (n: number): string =>
    publisher.sql(`insert into manual values (${n}); insert into declared values (${n})`);
  const untilRows = async ({ server }: Cluster, table: string, rows: string): Promise<unknown> =>
    await eventually(async () => expect(await server.sql(rowsOf(table))).to.equal(rows));
  const reconciled = async ({ leader }: Cluster): Promise<Report['logical']> =>
    (await leader.until('pg1', ({ logical }) => logical?.isDone === true)).report.logical;

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    root = mkdtempSync(join(tmpdir(), 'pgswarm-subscriber-'));
    chmodSync(root, 0o755);
    publisher = await BareServer.create(binDirectory);
    const settings = "\nlisten_addresses = '127.0.0.1'\nwal_level = logical\n";
    appendFileSync(join(publisher.directory, 'postgresql.conf'), settings);
    const hba = 'local all all trust\nhost all all 127.0.0.1/32 scram-sha-256\n';
    writeFileSync(join(publisher.directory, 'pg_hba.conf'), hba);
    await publisher.start();
    publisher.sql(
      `${TABLES}; create role copy login replication password 'secret' in role pg_read_all_data`,
    );
    publisher.sql(
      'create publication manual for table manual; create publication declared for table declared',
    );
    const { port } = publisher.address;
    declared = {
      ...{ name: 'declared', database: 'postgres', publications: ['declared'] },
      from: {
        ...{ hosts: [`127.0.0.1:${port}`], database: 'postgres', user: 'copy' },
        ...{ passwordSecret: 'copy', tls: 'offered' },
      },
    };
    production = await start('production', []);
    const { leader, server } = production;
    await server.sql(TABLES);
    const connection = `host=127.0.0.1 port=${port} dbname=postgres user=copy password=secret`;
    await server.sql(`create subscription manual connection '${connection}' publication manual`);
    const assigned = { settings: settingsOf([declared]) };
    leader.assign('pg1', PRIMARY, assigned);
    publish(1);
    for (const table of ['manual', 'declared']) await untilRows(production, table, '{1}');
    const copying = "select count(*) from pg_subscription_rel where srsubstate <> 'r'";
    await eventually(async () => expect(await server.sql(copying)).to.equal('0'));
    leader.assign('pg1', PRIMARY, { ...assigned, backup: BACKUP });
    await leader.until('pg1', ({ backup }) => backup?.state === 'done');
    leader.assign('pg1', PRIMARY, assigned);
  });

  after(async () => {
    if (root === '') return;
    for (const { leader, server } of clusters) {
      await server.die();
      leader.close();
    }
    await publisher.quiet();
    publisher.remove();
    rmSync(root, { recursive: true, force: true });
  });

  it('leave every row to production, even while production is disconnected', async () => {
    const setProduction = async (state: string): Promise<string> =>
      await production.server.sql(
        `alter subscription manual ${state}; alter subscription declared ${state}`,
      );
    await setProduction('disable');
    await until(
      () => publisher.sql('select count(*) from pg_replication_slots where active') === '0',
    );
    publish(2);

    const copy = await start('copy', [], join(production.server.home, 'archive'));
    expect(await copy.server.sql(ENABLED)).to.equal('');
    expect(await reconciled(copy)).to.deep.include({
      problem: null,
      disabledByRestore: [
        { name: 'declared', database: 'postgres', wasDeclared: true },
        { name: 'manual', database: 'postgres', wasDeclared: false },
      ],
    });

    await setProduction('enable');
    publish(3);
    for (const table of ['manual', 'declared']) {
      await untilRows(production, table, '{1,2,3}');
      expect(await copy.server.sql(rowsOf(table))).to.equal('{1}');
    }
    await copy.server.die();
  });

  it('resume after a disaster once they are assigned, or once the user enables them', async () => {
    await production.server.die();
    renameSync(join(production.server.home, 'archive'), join(root, 'saved'));
    rmSync(production.server.home, { recursive: true });
    publish(4);

    const successor = await start('production', [], join(root, 'saved'));
    expect(await successor.server.sql(ENABLED)).to.equal('');
    await successor.leader.until('pg1', ({ logical }) => logical?.disabledByRestore?.length === 2);
    successor.leader.assign('pg1', PRIMARY, { settings: settingsOf([declared]) });
    await eventually(async () => expect(await successor.server.sql(ENABLED)).to.equal('declared'));
    await successor.leader.until('pg1', ({ logical }) => logical?.subscriptions.length === 1);
    expect((await reconciled(successor))?.disabledByRestore).to.deep.equal([
      { name: 'manual', database: 'postgres', wasDeclared: false },
    ]);
    await successor.server.sql('alter subscription manual enable');
    for (const table of ['manual', 'declared']) {
      const newest = `select max(n) from ${table}`;
      await eventually(async () => expect(await successor.server.sql(newest)).to.equal('4'));
    }
    await successor.leader.until('pg1', ({ logical }) => logical?.disabledByRestore === undefined);

    await successor.server.sql('alter subscription declared disable');
    await successor.leader.until(
      'pg1',
      ({ logical }) => logical?.subscriptions[0]?.problem?.includes('is disabled') === true,
    );
    expect(await successor.server.sql(ENABLED)).to.equal('manual');
  });
});
