/** Tests the settings that let an existing application keep its host name and login. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from 'pg';
import { productImage } from '../lab/images';
import { eventually } from '../support/eventually';
import { queryOnce } from './clients-writing';
import { Deployment } from './deployment';

const CLUSTER = 'orders';
const NETWORK = 'shop-backend';
const OLD_SERVICE = 'shop-postgres';
const PAIR = readFileSync(join(__dirname, '../../examples/pair.yaml'), 'utf8');

describe('an application that moves to pgswarm', function () {
  this.timeout(600_000);
  let deployment: Deployment;
  let uri: string;
  let superuser = 'networkSuperuser: { passwordSecret: shop-password }';

  async function declare(primary: string, ...options: readonly string[]): Promise<void> {
    const text = `${PAIR.replace(/^( {2}primary: ).*$/m, `$1${primary}`).replace(
      /^ {2}postgres:.*\n( {4}.*\n)*/m,
      `  postgres: { version: 17, ${superuser} }\n`,
    )}  endpoint:
    pooling: transaction
    drainTimeout: 20s
    networks: [{ name: ${NETWORK}, aliases: [db] }]
  switchover: { timeout: 40s }
  tls: { mode: required }
  roles: [{ name: shop, attributes: [createdb] }]
`;
    await deployment.mustPgswarm('apply', '-f', deployment.directFile('a.yaml', text), ...options);
  }

  const untilEndpointReason = async (expected: string): Promise<unknown> =>
    await deployment.until(CLUSTER, expected, ({ conditions }) =>
      conditions.some(({ type, reason }) => type === 'EndpointReady' && reason === expected),
    );

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    await deployment.secret('shop-password', 'old-password');
    await deployment.docker(['network', 'create', '--driver=overlay', '--attachable', NETWORK]);
    await deployment.docker([
      ...['service', 'create', '--detach', '--no-resolve-image', '--replicas=0'],
      ...[`--name=${OLD_SERVICE}`, `--network=name=${NETWORK},alias=db`, productImage],
    ]);
    await declare('pg1');
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'applications');
  });

  after(async () => {
    await deployment.clear();
    const services = await deployment.docker(['service', 'ls', '--format={{.Name}}']);
    if (services.includes(OLD_SERVICE)) await deployment.docker(['service', 'rm', OLD_SERVICE]);
    await eventually(async () => await deployment.docker(['network', 'rm', NETWORK]));
  });

  it('gets its old host name only after the old service is removed', async () => {
    await untilEndpointReason('AliasInUse');
    await deployment.docker(['service', 'rm', OLD_SERVICE]);
    await deployment.ready(CLUSTER, 'pg1');
    const output = await eventually(
      async () =>
        await deployment.docker([
          ...['run', '--rm', `--network=${NETWORK}`, '--entrypoint=psql', productImage],
          ...['postgresql://postgres:old-password@db/app', '-Atc', 'select current_user'],
        ]),
    );
    expect(output.trim()).to.equal('postgres');
  });

  it('connects with the printed URI, and can create a database', async () => {
    const ca = deployment.file('ca.pem', await deployment.mustPgswarm('connect', CLUSTER, '--ca'));
    const options = ['--as=shop', '--with-password', `--ca-file=${ca}`];
    uri = (await deployment.mustPgswarm('connect', CLUSTER, ...options)).trim();
    await eventually(async () => await queryOnce(uri, 'select 1'));
    await queryOnce(uri, 'create database shop');
    uri = uri.replace('/app?', '/shop?');
    expect(await queryOnce(uri, 'select current_database() as name')).to.deep.equal([
      { name: 'shop' },
    ]);
  });

  it('can log in while other databases are restricted', async () => {
    const run = async (statement: string): Promise<string> =>
      await deployment.mustPgswarm('psql', CLUSTER, '--superuser', '--', '-Atc', statement);
    const address = new URL(uri);
    address.pathname = '/unrestricted';
    const logIn = async (): Promise<void> =>
      await eventually(async () => {
        // An open lookup connection would hide the restriction.
        await run(
          "select pg_terminate_backend(pid) from pg_stat_activity where usename ~ '^pgswarm_endpoint'",
        );
        const rows = await queryOnce(address.href, 'select current_user');
        expect(rows).to.deep.equal([{ current_user: 'shop' }]);
      });
    await run('create database unrestricted');
    for (const database of ['app', 'postgres']) {
      await run(`alter database ${database} connection limit 0`);
      await logIn();
      await run(`alter database ${database} connection limit -1`);
    }
    await run('revoke connect on database app, postgres from public');
    await logIn();
    await run('grant connect on database app, postgres to public');
  });

  it('commits a transaction that lasts longer than the lease during a switchover', async () => {
    const client = new Client(uri);
    await client.connect();
    try {
      await client.query('begin; create table migrated as select 1 as n');
      await deployment.until(CLUSTER, 'the client in the status', ({ endpointStatuses = [] }) =>
        endpointStatuses.some(({ load }) => load?.clients === 1 && load.connections > 0),
      );
      await declare('pg2');
      await deployment.untilLogged('pgswarm-orders-pg1_rw', /pg1 is about to stop/);
      await client.query('select pg_sleep(7); commit');
      await deployment.ready(CLUSTER, 'pg2');
      expect((await client.query('table migrated')).rows).to.deep.equal([{ n: 1 }]);
    } finally {
      await client.end();
    }
  });

  it('cannot log in as postgres once that is disallowed, and loses its open session', async () => {
    const address = Object.assign(new URL(uri), { username: 'postgres', password: 'old-password' });
    const busy = new Client({ connectionString: address.href }).on('error', () => undefined);
    await busy.connect();
    try {
      await busy.query('begin');
      superuser = '';
      await declare('pg2', '--wait=120');
      await eventually(async () => {
        expect(await busy.query('select 1').then(() => 'open', String)).to.match(/[Cc]onnection/);
        const outcome = await queryOnce(address.href, 'select 1').then(() => 'admitted', String);
        expect(outcome).to.match(/authentication failed|no such user/);
      });
    } finally {
      await busy.end();
    }
  });

  it('is reported as not served while PgBouncer hangs', async () => {
    const signal = async (name: string): Promise<unknown> =>
      await deployment.inside('pgswarm-orders-pg1_rw', [
        ...['sh', '-c'],
        `kill -${name} $(grep -lx pgbouncer /proc/[0-9]*/comm | cut -d/ -f3)`,
      ]);
    await signal('STOP');
    await untilEndpointReason('NotRouting').finally(async () => await signal('CONT'));
    await deployment.ready(CLUSTER, 'pg2');
    expect(await deployment.mustPgswarm('logs', CLUSTER)).to.include('Routing client connections');
  });
});
