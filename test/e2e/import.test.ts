/** Imports a PostgreSQL service that is being written to, with the commands of the manual. */
import { join } from 'node:path';
import { expect } from 'chai';
import { productImage } from '../lab/images';
import { eventually } from '../support/eventually';
import { PlainClient } from '../support/plain-client';
import { describeInTurn } from '../support/turns';
import { queryOnce } from './clients-writing';
import { Deployment } from './deployment';

const CLUSTER = 'shop';
const NETWORK = 'shop_default';
const OLD_SERVICE = 'shop_db';
const FILE = join(__dirname, '../../examples/import.yaml');
const SOURCE_PORT = 5463;
/** Sets up a server as the official image does, with the application's user as the superuser. */
const SOURCE_SCRIPT = `set -e; export PGDATA=/tmp/data PGHOST=/tmp PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
initdb -U shop --pwfile=<(echo old-password) --auth-host=md5 --locale=en_US.utf8
echo 'host all all all md5' >> $PGDATA/pg_hba.conf
echo 'create database shop' | postgres --single postgres
exec postgres -k /tmp -h '*' -c wal_level=logical`;

describeInTurn(3, 'an import on a real Swarm', function () {
  this.timeout(600_000);
  let deployment: Deployment;
  let host: string;
  let oldClient: PlainClient | undefined;

  const uri = (port: number, database = 'shop'): string =>
    `postgresql://shop:old-password@${host}:${port}/${database}`;
  const client = (name: string, port: number): PlainClient => {
    const created = new PlainClient({
      uri: uri(port),
      table: 'orders',
      name,
      pauseMs: 20,
      retryMs: 200,
    });
    created.start();
    return created;
  };
  const untilReason = async (expected: string): Promise<unknown> =>
    await deployment.until(CLUSTER, expected, ({ conditions }) =>
      conditions.some(({ reason }) => reason === expected),
    );
  const slots = async (): Promise<unknown> =>
    await queryOnce(uri(SOURCE_PORT, 'postgres'), 'select slot_name from pg_replication_slots');

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    host = (await deployment.docker(['node', 'inspect', 'n1', '--format={{.Status.Addr}}'])).trim();
    await deployment.secret('shop-source', 'postgresql://shop:old-password@db/shop\n');
    await deployment.docker(['network', 'create', '--driver=overlay', '--attachable', NETWORK]);
    await deployment.docker([
      ...['service', 'create', '--detach', '--no-resolve-image', `--name=${OLD_SERVICE}`],
      ...[
        `--network=name=${NETWORK},alias=db`,
        '--constraint=node.hostname==n1',
        '--user=postgres',
      ],
      `--publish=mode=host,published=${SOURCE_PORT},target=5432`,
      ...['--endpoint-mode=dnsrr', '--entrypoint=bash', productImage, '-c', SOURCE_SCRIPT],
    ]);
    await eventually(
      async () =>
        await queryOnce(uri(SOURCE_PORT), 'create table orders (n serial, client text, id int)'),
    );
    oldClient = client('old', SOURCE_PORT);
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'import');
  });

  after(async () => {
    await oldClient?.stop();
    await deployment.pgswarm('cutover', CLUSTER, '--cancel', '--yes', '--wait=30');
    await deployment.clear();
    const services = await deployment.docker(['service', 'ls', '--format={{.Name}}']);
    if (services.includes(OLD_SERVICE)) await deployment.docker(['service', 'rm', OLD_SERVICE]);
    await eventually(async () => await deployment.docker(['network', 'rm', NETWORK]));
  });

  it('explains an obstacle, and starts once it has been removed', async () => {
    const refused = await deployment.pgswarm('apply', '-f', FILE, '--wait=300');
    expect(refused.stderr).to.include('tables without a primary key (public.orders)');
    await queryOnce(uri(SOURCE_PORT), 'alter table orders add primary key (n)');
    await untilReason('AwaitingCutover');
    expect(await deployment.mustPgswarm('status', CLUSTER)).to.match(
      /import: following, .* behind the source/,
    );
    expect(await queryOnce(uri(5462), 'select 1').catch(String)).to.include('pg_hba.conf rejects');
  });

  it('can be deleted only after it has been cancelled', async () => {
    expect((await deployment.pgswarm('delete', CLUSTER, '--volumes', '--yes')).stderr).to.include(
      'cutover shop --cancel',
    );
    await deployment.mustPgswarm('cutover', CLUSTER, '--cancel', '--yes');
    expect(await slots()).to.deep.equal([]);
    await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
  });

  it('keeps following after a switchover, and loses no write in the cutover', async () => {
    expect(await deployment.mustPgswarm('apply', '-f', FILE, '--wait=300')).to.include(
      'shop follows its source',
    );
    await deployment.mustPgswarm('promote', CLUSTER, 'pg2');
    await oldClient!.untilWritten(20);
    expect(oldClient!.errors).to.deep.equal([]);
    const newClient = client('new', 6462);
    try {
      await deployment.mustPgswarm('cutover', CLUSTER, '--yes');
      await newClient.untilWritten(20);
    } finally {
      await newClient.stop();
    }
    await oldClient!.stop();
    expect(oldClient!.errors.at(-1)).to.include('not currently accepting connections');
    expect(newClient.answers[0]!.atMs).to.be.above(oldClient!.answers.at(-1)!.atMs);
    for (const [name, { acknowledged }] of Object.entries({ old: oldClient!, new: newClient })) {
      const rows = (await queryOnce(
        uri(6462),
        `select id from orders where client = '${name}'`,
      )) as { id: number }[];
      expect(rows.map(({ id }) => id)).to.include.members(acknowledged);
    }
    await deployment.until(CLUSTER, 'the cleanup', (status) => status.import?.phase === 'done');
    expect(await slots()).to.deep.equal([]);
  });

  it('serves the application under its old host name, user and password', async () => {
    await deployment.docker(['service', 'rm', OLD_SERVICE]);
    await deployment.ready(CLUSTER, 'pg2');
    const output = await eventually(
      async () =>
        await deployment.docker([
          ...['run', '--rm', `--network=${NETWORK}`, '--entrypoint=psql', productImage],
          ...[
            'postgresql://shop:old-password@db/shop',
            '-Atc',
            'select count(distinct client) from orders',
          ],
        ]),
    );
    expect(output.trim()).to.equal('2');
    await deployment.mustPgswarm('backup', CLUSTER);
    await deployment.mustPgswarm('drill', CLUSTER);
  });
});
