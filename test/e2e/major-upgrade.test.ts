/** Upgrades a pair from PostgreSQL 17 to 18 while clients write through the endpoint. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { buildVersionImage } from '../lab/version-images';
import { queryOnce, whileClientsWrite } from './clients-writing';
import { Deployment, ROOT } from './deployment';

const CLUSTER = 'orders';
/** The major version of the server that inserts a row. */
const VERSION = "current_setting('server_version_num')::int / 10000";
const PAIR = readFileSync(join(ROOT, 'examples/pair.yaml'), 'utf8');

describe('a major upgrade on a real Swarm', function () {
  this.timeout(900_000);
  let deployment: Deployment;
  let image: string;
  let uri: string;

  const apply = async (version: number): Promise<string> => {
    const more = `  image: ${image}\n  endpoint: { pooling: transaction }\n`;
    const text = PAIR.replace('version: 17', `version: ${version}`) + more;
    return await deployment.mustPgswarm(
      'apply',
      '-f',
      deployment.directFile('p.yaml', text),
      '--wait=300',
    );
  };
  const untilRunning = async (version: number): Promise<unknown> =>
    await deployment.until(CLUSTER, `PostgreSQL ${version}`, ({ primary, servers }) =>
      servers.every(
        ({ name, postgresVersion, streaming }) =>
          primary === 'pg1' &&
          postgresVersion?.startsWith(`${version}.`) === true &&
          (name === primary || streaming),
      ),
    );
  const command = async (...options: readonly string[]): Promise<string> =>
    await deployment.mustPgswarm('major-upgrade', CLUSTER, '--yes', '--wait=300', ...options);

  async function upgradeWhileWriting(table: string): Promise<void> {
    const writers = { cluster: CLUSTER, uri, table, count: 4 };
    const clients = await whileClientsWrite(deployment, writers, async () => {
      await deployment.sql(CLUSTER, `alter table ${table} add version int default ${VERSION}`);
      expect(await command()).to.include('runs PostgreSQL 18');
      await untilRunning(18);
    });
    expect(clients.flatMap(({ errors }) => errors)).to.deep.equal([]);
  }

  before(async () => {
    deployment = await Deployment.open();
    image = await buildVersionImage(deployment.lab.hostDocker, 18, 17);
    await deployment.lab.load(image);
    await apply(17);
    uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'major-upgrade');
  });

  after(async () => await deployment.clear());

  it('is rehearsed when the file declares it', async () => {
    expect(await apply(18)).to.match(/took \S+ in a rehearsal/);
    await untilRunning(17);
  });

  it('is refused until indexes from a different collation library have been rebuilt', async () => {
    await deployment.asSuperuser(
      CLUSTER,
      'pg1',
      `create table sorted (name text collate "de-x-icu" primary key);
       update pg_collation set collversion = '1.2' where collname = 'de-x-icu'`,
    );
    expect(await command().catch(String)).to.include('public.sorted_pkey');
    expect(await command('--rehearse').catch(String)).to.include('public.sorted_pkey');
    await untilRunning(17);
    await deployment.asSuperuser(
      CLUSTER,
      'pg1',
      'reindex table sorted; alter collation "de-x-icu" refresh version',
    );
    await command('--rehearse');
  });

  it('causes no client error and loses no row', async () => await upgradeWhileWriting('first'));

  it('returns to the rows from before the upgrade when it is undone', async () => {
    type Row = { readonly client: string; readonly id: number; readonly version: number };
    const readRows = async (): Promise<readonly Row[]> =>
      (await queryOnce(uri, 'select client, id, version from first order by client, id')) as Row[];
    await queryOnce(uri, "insert into first values ('late', 1)");
    // The previous test verified that these rows include every acknowledged row.
    const upgraded = await readRows();
    expect(upgraded).to.deep.include({ client: 'late', id: 1, version: 18 });
    const expected = upgraded.filter(({ version }) => version === 17);
    expect(expected).to.not.be.empty;
    await command('--undo');
    await untilRunning(17);
    expect(await readRows()).to.deep.equal(expected);
  });

  it('can be repeated and accepted, after which the old file is refused', async () => {
    await upgradeWhileWriting('second');
    await command('--accept');
    expect(await apply(17).catch(String)).to.include('the major version cannot be lowered');
    await deployment.mustPgswarm('drill', CLUSTER);
  });

  it('stops no server for an image that has only the old version', async () => {
    const file = deployment.directFile(
      'p.yaml',
      `${PAIR.replace('version: 17', 'version: 18')}  endpoint: { pooling: transaction }\n`,
    );
    const refusal = await deployment.mustPgswarm('apply', '-f', file, '--wait=300').catch(String);
    expect(refusal.replaceAll(/\s+/g, ' '))
      .to.include('lacks PostgreSQL 18')
      .and.not.include('Timed out');
    await untilRunning(18);
  });
});
