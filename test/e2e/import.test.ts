/** Imports a PostgreSQL service that is being written to, with the commands of the manual. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { expect } from 'chai';
import { productImage } from '../lab/images';
import { eventually } from '../support/eventually';
import { PlainClient } from '../support/plain-client';
import { queryOnce } from './clients-writing';
import { Deployment } from './deployment';
import { SHOP, startShopDatabase, stopShopDatabase, writeImportFile } from './shop-database';
import { Terminal } from './terminal';

const CLUSTER = 'shop';
const { network: NETWORK, service: OLD_SERVICE, sourcePort: SOURCE_PORT } = SHOP;

describe('an import on a real Swarm', function () {
  this.timeout(600_000);
  let deployment: Deployment;
  let uri: (port: number, database?: string) => string;
  let oldClient: PlainClient | undefined;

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
  const writeImportedFile = (more = ''): string =>
    deployment.file(
      'imported.yaml',
      readFileSync(writeImportFile(deployment, more), 'utf8').replace(
        /^ {2}bootstrap:\n( {4}.*\n)+/m,
        '',
      ),
    );
  const slots = async (): Promise<unknown> =>
    await queryOnce(uri(SOURCE_PORT, 'postgres'), 'select slot_name from pg_replication_slots');

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    uri = await startShopDatabase(deployment);
    oldClient = client('old', SOURCE_PORT);
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'import');
  });

  after(async () => {
    await oldClient?.stop();
    await stopShopDatabase(deployment);
  });

  it('explains an obstacle, and starts once it has been removed', async () => {
    await queryOnce(uri(SOURCE_PORT), 'create publication everything for all tables');
    const refused = await deployment.pgswarm(
      'apply',
      '-f',
      writeImportFile(deployment),
      '--wait=300',
    );
    expect(refused.stderr).to.include('has a publication FOR ALL TABLES');
    expect(await deployment.mustPgswarm('status', CLUSTER)).to.include('import: failed');
    await queryOnce(uri(SOURCE_PORT), 'drop publication everything');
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

  it('stays closed without follow, until the loss of the writes is accepted', async () => {
    const text = readFileSync(writeImportFile(deployment), 'utf8').replace(
      /^( +follow:) true/m,
      '$1 false',
    );
    const refused = await deployment.pgswarm(
      'apply',
      '-f',
      deployment.file('plain.yaml', text),
      '--wait=300',
    );
    expect(refused.stderr).to.include('the source was written to during the copy');
    expect(await queryOnce(uri(5462), 'select 1').catch(String)).to.include('pg_hba.conf rejects');
    await deployment.mustPgswarm('cutover', CLUSTER, '--accept-data-loss', '--yes');
    await eventually(async () =>
      expect(await queryOnce(uri(5462), 'select count(*) > 0 as found from orders')).to.deep.equal([
        { found: true },
      ]),
    );
    await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
  });

  it('keeps following after a switchover, and loses no write in the cutover', async () => {
    const text = readFileSync(writeImportFile(deployment), 'utf8');
    const file = deployment.file('unnamed.yaml', text.replace(/^ +(database|owner): shop\n/gm, ''));
    expect(readFileSync(file, 'utf8')).not.to.include('database:');
    expect(await deployment.mustPgswarm('apply', '-f', file, '--wait=300')).to.include(
      'shop follows its source',
    );
    await deployment.mustPgswarm('promote', CLUSTER, 'pg2');
    await oldClient!.untilWritten(20);
    expect(oldClient!.errors).to.deep.equal([]);
    const newClient = client('new', 6462);
    try {
      await deployment.mustPgswarm('cutover', CLUSTER, '--yes');
      await newClient.untilWritten(20);
      await deployment.until(CLUSTER, 'the backup', ({ backups }) => backups.length > 0);
      await deployment.until(CLUSTER, 'the cleanup', (status) => status.import?.phase === 'done');
      // A pending or finished rolling update would show in one of these.
      const { primary, conditions } = (await deployment.status(CLUSTER))!;
      const isUpToDate = conditions.find(({ type }) => type === 'UpToDate')?.status;
      expect([primary, isUpToDate]).to.deep.equal(['pg2', 'True']);
    } finally {
      await newClient.stop();
    }
    expect(await deployment.mustPgswarm('connect', CLUSTER)).to.match(/\/\/shop@[^/]+\/shop\b/);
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
    expect(await slots()).to.deep.equal([]);
  });

  it("leaves the source's network and secret when the import is removed from the file", async () => {
    const file = writeImportedFile();
    expect(await deployment.mustPgswarm('plan', '-f', file)).to.match(/switch/);
    // The cluster is not ready while the source has the endpoint's alias.
    await deployment.mustPgswarm('apply', '-f', file);
    await deployment.until(
      CLUSTER,
      'the update',
      ({ primary, conditions }) =>
        primary === 'pg1' &&
        conditions.some(({ type, status }) => type === 'UpToDate' && status === 'True'),
    );
    const network = await deployment.docker(['network', 'inspect', '--format={{.Id}}', NETWORK]);
    for (const server of ['pg1', 'pg2']) {
      const inspect = ['service', 'inspect', '--format={{json .Spec}}', `pgswarm-shop-${server}`];
      expect(await deployment.docker(inspect))
        .not.to.include(network.trim())
        .and.not.include('shop-source');
    }
  });

  it('serves the application under its old host name, user and password', async () => {
    await deployment.docker(['service', 'rm', OLD_SERVICE]);
    // The update has switched over to the declared primary.
    await deployment.ready(CLUSTER, 'pg1');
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

  it('admits several superuser sessions at once', async () => {
    const query = async (n: string): Promise<string> =>
      (
        await deployment.mustPgswarm('psql', CLUSTER, '--superuser', '--', '-Atc', `select ${n}`)
      ).trim();
    expect(await Promise.all(['1', '2', '3'].map(query))).to.deep.equal(['1', '2', '3']);
  });

  it('stops nothing for an image that the nodes lack', async () => {
    const containers = async (): Promise<unknown> =>
      await deployment.docker([
        'service',
        'ps',
        '--quiet',
        'pgswarm-shop-pg1',
        'pgswarm-shop-pg2',
        'pgswarm-shop-pg2_rw',
      ]);
    const before = await containers();
    await deployment.mustPgswarm('apply', '-f', writeImportedFile('  image: pgswarm:absent\n'));
    await untilReason('ImageUnavailable');
    await deployment.mustPgswarm('apply', '-f', writeImportedFile(), '--wait=120');
    expect(await containers()).to.equal(before);
    expect(await deployment.docker(['service', 'ls'])).not.to.include('_image');
  });

  it('loads files in place of a database, whichever server is the primary', async () => {
    await deployment.mustPgswarm('promote', CLUSTER, 'pg2');
    const file = deployment.file('shop.sql.gz', '');
    const dumpTo = async (path: string, options: string): Promise<void> => {
      const script = `cd /tmp; pg_dump ${options} postgresql://shop:old-password@db/shop`;
      const encoded = await deployment.docker([
        ...['run', '--rm', `--network=${NETWORK}`, '--entrypoint=sh', productImage, '-c'],
        options.includes('-Fd') ? `${script} && tar -c -C d . | base64` : `${script} | base64`,
      ]);
      writeFileSync(path, Buffer.from(encoded, 'base64'));
    };
    const contents = async (database: string): Promise<unknown> =>
      await queryOnce(
        uri(6462, database),
        "select md5(string_agg(o::text, '' order by n)) from orders o",
      );
    const expected = await contents('shop');
    await dumpTo(file, '-Z5');
    await queryOnce(uri(6462), 'delete from orders');
    expect((await deployment.pgswarm('load', CLUSTER, file, '--no-owner')).stderr).to.include(
      'use --replace',
    );
    await deployment.mustPgswarm('load', CLUSTER, file, '--replace', '--yes');
    expect(await contents('shop')).to.deep.equal(expected);
    const untilKept = async (isKept: boolean): Promise<unknown> =>
      await deployment.until(
        CLUSTER,
        'the previous database',
        ({ warnings }) =>
          warnings.some(({ reason }) => reason === 'PreviousDatabaseKept') === isKept,
      );
    await untilKept(true);
    await deployment.mustPgswarm('load', CLUSTER, '--undo', '--yes');
    expect(await contents('shop')).to.deep.equal([{ md5: null }]);
    await deployment.mustPgswarm('load', CLUSTER, '--undo', '--yes');
    expect(await contents('shop')).to.deep.equal(expected);
    await deployment.mustPgswarm('load', CLUSTER, '--discard-previous', '--yes');
    await untilKept(false);

    await dumpTo(file, '-Fc');
    await deployment.mustPgswarm('load', CLUSTER, file, '--database=custom', '--no-owner');
    expect(await contents('custom')).to.deep.equal(expected);
    await dumpTo(file, '-Fd -f d');
    execFileSync('sh', ['-c', 'mkdir "$0.d" && tar -xf "$0" -C "$0.d"', file]);
    await deployment.mustPgswarm('load', CLUSTER, `${file}.d`, '--database=directory');
    expect(await contents('directory')).to.deep.equal(expected);
  });

  it('reports a dropped database, and prints commands that recover it or create it empty', async () => {
    const dropAndRun = async (index: number): Promise<void> => {
      const drop = ['-d', 'postgres', '-c', 'drop database shop with (force)'];
      await deployment.mustPgswarm('psql', CLUSTER, '--superuser', '--', ...drop);
      const untilMissing = async (isMissing: boolean): Promise<unknown> =>
        await deployment.until(
          CLUSTER,
          'the check of the databases',
          ({ conditions }) =>
            conditions.some(({ reason }) => reason === 'DatabaseNotFound') === isMissing,
        );
      await untilMissing(true);
      const text = await deployment.mustPgswarm('status', CLUSTER);
      const command = [...text.matchAll(/`(pgswarm (?:dump|psql) .*?)`/g)][index]?.[1] ?? 'false';
      await new Terminal(deployment).type(command);
      await untilMissing(false);
    };
    await deployment.mustPgswarm('backup', CLUSTER);
    await queryOnce(uri(6462), 'create table coupons as select 7 as id');
    await queryOnce(uri(6462), 'create unlogged table cache as select 8 as id');
    await dropAndRun(0);
    expect(await queryOnce(uri(6462), 'table coupons')).to.deep.equal([{ id: 7 }]);
    expect(await queryOnce(uri(6462), 'table cache')).to.deep.equal([]);
    expect(await deployment.mustPgswarm('events', CLUSTER)).to.include('shop was dropped');
    await dropAndRun(1);
    expect(await queryOnce(uri(6462), "select to_regclass('coupons') as name")).to.deep.equal([
      { name: null },
    ]);
  });
});
