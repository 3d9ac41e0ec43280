/** Tests removed roles and missing databases with a primary and a standby. */
import { expect } from 'chai';
import {
  type Assignment,
  type DeclaredObjectsReport,
  type InstanceSettings,
} from '../../src/core/model/protocol';
import { type RoleSpec } from '../../src/core/model/spec/spec';
import { eventually } from '../support/eventually';
import { settingsWith } from './support/assignments';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs, type InstanceProcess } from './support/instance-process';
import { Pair } from './support/pair';
import {
  DeclaredObjectsReconciler,
  type DeclaredObjectsReconcilerOptions,
} from '../../src/instance/postgres/declared-objects-reconciler';
import { reconcileRoles } from '../../src/instance/postgres/roles';
import { ClusterKeys } from '../../src/instance/cluster-keys';
import { createLogger } from 'winston';
import { verifierMatchesPassword } from '../../src/adapters/postgres/scram';
import { reconcileDeclaredObjects } from '../../src/adapters/postgres/declared-objects';
import { deriveRolePassword } from '../../src/adapters/keys';
import { Client } from 'pg';
import { RunState } from '../../src/instance/run-state';
import { UNNAMED_CLUSTER } from './support/declaring-cluster';

const role = (name: string, more: Partial<RoleSpec> = {}): RoleSpec => ({
  ...{ name, password: 'generated', memberOf: [], connectionLimit: -1, settings: {} },
  ...more,
});
const READER = role('reader', {
  memberOf: ['pg_read_all_data'],
  attributes: ['createdb'],
  settings: { work_mem: '7MB' },
});
const SHOP = { name: 'shop', owner: 'app', connectionLimit: -1, extensions: ['pgcrypto'] };
const binDirectory = findBinDirectory();
const isAble = binDirectory !== null && runAs() !== null;

describe('the record of declared objects', () => {
  let server: BareServer;
  let clusters = 0;

  /** Applies a file as an instance manager that has just started. */
  async function apply(
    changes: Partial<InstanceSettings>,
    { key = 'key', ...more }: Partial<Assignment> & { readonly key?: string } = {},
  ): Promise<DeclaredObjectsReport> {
    const settings = { owner: 'app', database: 'app', ...changes };
    const values = { assignment: { settings, lineage: { recordId: `c${clusters}` }, ...more } };
    const options = {
      machine: server.address,
      environment: { binDirectory },
      secrets: new ClusterKeys({ control: Buffer.from(key), replication: key, owner: key }, null),
      state: { values, run: new RunState(() => undefined) },
      postgres: { report: { state: 'primary' } },
      log: createLogger({ silent: true }),
    } as unknown as DeclaredObjectsReconcilerOptions;
    await reconcileRoles(options);
    await new DeclaredObjectsReconciler(options).run();
    const declared = options.state.run.values.declared!;
    expect(declared.problem).to.equal(null);
    return { ...declared, isDone: true };
  }
  const logins = (): string =>
    server.sql(`select string_agg(rolname, ' ' order by rolname) from pg_roles
      where rolcanlogin and rolname !~ '^pgswarm'`);
  const databases = (): string =>
    server.sql(`select string_agg(datname, ' ' order by datname) from pg_database
      where datname !~ '^(template|postgres)'`);

  beforeEach(async function () {
    if (!isAble) this.skip();
    server = await BareServer.create(binDirectory);
    await server.start();
  });

  afterEach(async () => {
    if (!isAble) return;
    await server.quiet();
    await server.gone();
    server.remove();
  });

  it('locks a removed role and its second login until the role is declared again', async () => {
    const rotated = { logins: { reader: { number: 1, isOverlapping: true } } };
    const facts = `select rolcreatedb, pg_has_role(oid, 'pg_read_all_data', 'member'),
      pg_has_role(oid, 'manual', 'member'), 'work_mem=7MB' = any (rolconfig) is true,
      (select tableowner from pg_tables where tablename = 'own') from pg_roles where rolname = 'reader'`;
    await apply({ roles: [READER, role('postgres')], ...rotated });
    server.sql(`create role manual login; grant manual to reader;
      create table own (); alter table own owner to reader`);
    expect(await apply(rotated)).not.to.have.property('leftoverRoles');
    expect(logins()).to.equal('app manual postgres');
    expect(server.sql(facts)).to.equal('f|f|t|f|reader');
    const nextXid = 'select pg_snapshot_xmax(pg_current_snapshot())';
    const before = server.sql(nextXid);
    await apply(rotated);
    expect(server.sql(nextXid), 'writes nothing').to.equal(before);

    await apply({ roles: [READER], ...rotated });
    expect(logins()).to.equal('app manual postgres reader reader_2');
    expect(server.sql(facts)).to.equal('t|t|t|t|reader');
    await apply({});
    expect(logins()).to.equal('app manual postgres');
    server.sql('alter role reader login');
    await apply({});
    expect(logins()).to.equal('app manual postgres reader');
  });

  it('locks neither the new nor the former owner', async () => {
    await apply({ roles: [role('one'), role('two')] });
    await apply({ owner: 'one' });
    expect(logins()).to.equal('app one postgres');
    await apply({ owner: 'two' });
    expect(logins()).to.equal('app one postgres two');
  });

  it('only lists the roles of an earlier version, another cluster or a later spec', async () => {
    await apply({ roles: [role('earlier')] });
    server.sql('alter role postgres reset pgswarm.declared');
    await apply({ roles: [role('foreign')] });
    clusters += 1;
    await apply({ roles: [role('later')] }, { generation: 5 });
    const { leftoverRoles } = await apply({}, { generation: 4 });
    expect(leftoverRoles).to.deep.equal(['earlier', 'foreign', 'later']);
    await apply({}, { generation: 6 });
    expect(logins()).to.equal('app earlier foreign later postgres');
  });

  it('keeps dropped databases absent until a user creates or redeclares them', async () => {
    await apply({ databases: [SHOP] });
    server.sql('alter database app rename to other');
    server.sql('drop database shop');
    const { missingDatabases = [] } = await apply({ databases: [SHOP] });
    expect(missingDatabases.map((each) => [each.name, 'dropLsn' in each])).to.deep.equal([
      ['app', false],
      ['shop', true],
    ]);
    expect(await apply({ databases: [SHOP] })).to.deep.include({ missingDatabases });
    expect(databases()).to.equal('other');
    server.sql('create database app');
    expect(await apply({})).not.to.have.property('missingDatabases');
    expect(await apply({ databases: [SHOP] })).not.to.have.property('missingDatabases');
    expect(databases()).to.equal('app other shop');
  });

  it('never names a drop that a later drop of the same name may have followed', async () => {
    const reported = async (): Promise<unknown> =>
      (await apply({ databases: [SHOP] })).missingDatabases;
    const dropAgain = (): void => {
      server.sql('create database staged');
      server.sql('alter database staged rename to shop');
      server.sql('drop database shop');
    };
    await reported();
    server.sql('drop database shop');
    expect(await reported()).to.have.nested.property('[0].dropLsn');
    dropAgain();
    expect(await reported(), 'after the first drop was reported').to.deep.equal([{ name: 'shop' }]);
    server.sql('create database shop');
    await reported();
    server.sql('drop database shop');
    dropAgain();
    expect(await reported(), 'before it was reported').to.deep.equal([{ name: 'shop' }]);
  });

  it('names a drop only while no later WAL has been recycled unread', async () => {
    const dropWatch = new Map<number, string>();
    const reported = async (): Promise<unknown> => {
      const objects = { roles: [], databases: [SHOP], passwordOf: String, dropWatch };
      const more = { ...objects, cluster: UNNAMED_CLUSTER, binDirectory: binDirectory! };
      return (await reconcileDeclaredObjects(server.address, more)).missingDatabases;
    };
    const switchWal = (): void => void server.sql('select pg_current_xact_id(), pg_switch_wal()');
    server.sql('create role app');
    await reported();
    server.sql('drop database shop');
    const first = await reported();
    expect(first).to.have.nested.property('[0].dropLsn');
    switchWal();
    server.sql('create table later ()');
    await reported();
    server.sql('checkpoint');
    expect(await reported()).to.deep.equal(first);
    switchWal();
    server.sql('checkpoint');
    expect(await reported()).to.deep.equal([{ name: 'shop' }]);
  });

  it('does not create an initial database that restored data lacks', async () => {
    const source = { owner: 'web', database: 'shop' };
    const copy = { hasInheritedData: true, key: 'copy' } as const;
    await apply(source, { hasInheritedData: true });
    clusters += 1;
    const missingDatabases = [
      { name: 'app', existing: { count: 1, names: ['shop (owner web)'] }, only: source },
    ];
    expect(await apply({}, copy)).to.deep.include({ missingDatabases });
    expect(await apply({}, { key: 'copy' })).to.deep.include({ missingDatabases });
    expect(await apply(source, copy)).not.to.have.property('missingDatabases');
    expect(databases()).to.equal('shop');
    const verifier = server.sql("select rolpassword from pg_authid where rolname = 'web'");
    // The first file's owner has received the password that does not depend on the name.
    expect(
      verifierMatchesPassword(verifier, deriveRolePassword(Buffer.from('copy'), 'web')),
    ).to.equal(true);
    await apply({ ...source, database: 'next' }, copy);
    expect(databases()).to.equal('next shop');
  });
});

describe('the record of declared objects in a pair', function () {
  this.timeout(400_000);
  const roles: RoleSpec[] = [READER, role('postgres')];
  let pair: Pair;

  before(async function () {
    if (!isAble) this.skip();
    const parameters = { shared_buffers: '32MB', max_connections: '40' };
    pair = new Pair(binDirectory, settingsWith({ parameters, roles, databases: [SHOP] }));
    await pair.start();
    await pair.leader.until('pg1', ({ declared }) => declared?.isDone === true);
    await pair.untilReplayed();
  });

  after(async () => {
    if (isAble) await pair.end();
  });

  async function openSession({ port }: InstanceProcess, user: string): Promise<void> {
    const password = deriveRolePassword(pair.leader.key, user);
    const client = new Client({ host: '127.0.0.1', port, user, password, database: 'app' });
    client.on('error', () => undefined);
    await client.connect();
  }
  const sessions = async (server: InstanceProcess): Promise<string> =>
    await server.sql(`select count(*) from pg_stat_activity
      where client_addr is not null and usename in ('reader', 'postgres')`);

  it('ends the sessions of removed roles on every server', async () => {
    const servers = [pair.primary, pair.standby];
    for (const each of servers) for (const { name } of roles) await openSession(each, name);
    for (const each of servers) expect(await sessions(each)).to.equal('2');
    roles.length = 0;
    pair.tell();
    for (const each of servers) {
      await eventually(async () => expect(await sessions(each)).to.equal('0'));
    }
  });

  it('applies a removal and finds a drop that the failed primary had not noticed', async () => {
    roles.push(READER);
    pair.tell();
    const canLogin = "select rolcanlogin from pg_roles where rolname = 'reader'";
    await eventually(async () => expect(await pair.standby.sql(canLogin)).to.equal('t'));
    for (const name of ['app', 'shop']) {
      await pair.primary.sql(`drop database ${name} with (force)`);
    }
    await pair.untilReplayed();
    roles.length = 0;
    await pair.failover();
    const { report } = await pair.leader.until('pg2', ({ declared }) => declared?.isDone === true);
    expect(
      report.declared?.missingDatabases?.map((each) => [each.name, 'dropLsn' in each]),
    ).to.deep.equal([
      ['app', true],
      ['shop', true],
    ]);
    expect(await pair.primary.sql(canLogin)).to.equal('f');
    expect(await pair.primary.sql('select count(*) from pg_database')).to.equal('3');
  });
});
