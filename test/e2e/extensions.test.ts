/** Takes pgvector, PostGIS, pg_cron and TimescaleDB through a failover, backups and restores. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { buildProductImage } from '../lab/images';
import { run } from '../lab/shell';
import { eventually } from '../support/eventually';
import { Deployment, ROOT } from './deployment';

const CLUSTER = 'orders';
const IMAGE = 'pgswarm:dev-extensions';
const PAIR = readFileSync(join(ROOT, 'examples/pair.yaml'), 'utf8');
const PARAMETERS = "timescaledb.telemetry_level: 'off'";

const clusterFile = (
  timescale: string,
): string => `${PAIR.replace('max_connections: 100', PARAMETERS)}
  image: ${IMAGE}
  databases:
    - { name: app, extensions: [pgvector, postgis, ${timescale}] }
    - { name: jobs, extensions: [pg_cron] }
`;

const SCHEMA = `
create table readings (at timestamptz not null, place geometry(point, 4326), embedding vector(2));
select create_hypertable('readings', 'at', chunk_time_interval => interval '1 day');
create index on readings using gist (place);
create index on readings using hnsw (embedding vector_l2_ops);
insert into readings select '2026-01-01'::timestamptz + n * interval '1 hour',
  st_point(n, 1, 4326), array[n, 1] from generate_series(0, 99) n`;
const CONTENTS = `select count(*), (select count(*) from show_chunks('readings')),
  (select st_x(place) from readings order by embedding <-> '[41.2,1]' limit 1),
  count(*) filter (where st_dwithin(place, st_point(10, 1, 4326), 1.5)) from readings`;
const EXPECTED = '100|5|41|3';
/** In restore mode, TimescaleDB would put this row into the parent table instead of a new chunk. */
const ROUTED_INSERT = `begin; insert into readings (at) values ('2030-01-01');
  select count(*) from only readings; rollback`;

describe('extensions on a real Swarm', function () {
  this.timeout(900_000);
  let deployment: Deployment;

  const sql = async (database: string, query: string): Promise<string> =>
    (
      await deployment.mustPgswarm(
        'psql',
        CLUSTER,
        '--superuser',
        '--',
        '-qAt',
        `-d${database}`,
        '-c',
        query,
      )
    ).trim();
  const apply = async (timescale: string): Promise<unknown> =>
    await deployment.mustPgswarm(
      'apply',
      '-f',
      deployment.directFile('p.yaml', clusterFile(timescale)),
      '--wait=300',
    );

  async function expectContents(database: string): Promise<void> {
    expect(await sql(database, CONTENTS)).to.equal(EXPECTED);
    expect(await sql(database, ROUTED_INSERT)).to.equal('0');
  }

  async function expectJobToRun(): Promise<void> {
    const ticks = async (): Promise<number> =>
      Number(await sql('jobs', 'select count(*) from ticks'));
    const before = await ticks();
    await eventually(async () => expect(await ticks()).to.be.above(before));
  }

  before(async () => {
    deployment = await Deployment.open();
    const extensions = ['postgis', 'timescaledb'];
    const options = { tag: IMAGE, extensions, program: join(ROOT, 'dist') };
    await deployment.lab.load(await buildProductImage(deployment.lab.hostDocker, options));
    await apply('timescaledb');
    await deployment.sql(CLUSTER, SCHEMA);
    await sql(
      'jobs',
      `set session authorization app; create table ticks (at timestamptz);
      select cron.schedule('tick', '2 seconds', 'insert into ticks values (now())')`,
    );
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'extensions');
  });

  after(async () => {
    await deployment.lab.repair();
    await deployment.clear();
  });

  it('keep their data and jobs in a failover', async () => {
    await deployment.ready(CLUSTER, 'pg1');
    await deployment.lab.kill('n1');
    await deployment.until(CLUSTER, 'a failover', ({ primary }) => primary === 'pg2');
    await deployment.lab.start('n1');
    await deployment.until(CLUSTER, 'the rejoin', ({ servers }) =>
      servers.some(({ streaming }) => streaming),
    );
    await expectContents('app');
    await expectJobToRun();
    await deployment.mustPgswarm('promote', CLUSTER, 'pg1');
    await deployment.ready(CLUSTER, 'pg1');
  });

  it('are restored from a base backup', async () => {
    await deployment.mustPgswarm('backup', CLUSTER);
    await deployment.mustPgswarm('drill', CLUSTER);
    await sql('app', "select pg_create_restore_point('intact')");
    await sql('app', 'drop table readings');
    await deployment.mustPgswarm('restore', CLUSTER, '--name=intact', '--yes', '--wait=300');
    await deployment.mustPgswarm('restore', CLUSTER, '--accept', '--yes');
    await expectContents('app');
    await expectJobToRun();
  });

  it('run no jobs in a restored copy until it replaces the original', async () => {
    const applyCopy = async (replacesOriginal: boolean): Promise<unknown> => {
      const file = `{ apiVersion: pgswarm.dev/v1, kind: PostgresCluster, metadata: { name: copy }, spec: {
  image: '${IMAGE}', primary: pg1, servers: [{ name: pg1, node: { hostname: n1 }, port: 5442 }],
  postgres: { version: 17 },
  databases: [{ name: app, extensions: [timescaledb] }, { name: jobs, extensions: [pg_cron] }],
  bootstrap: { replacesOriginal: ${replacesOriginal}, restore: { from: ${CLUSTER}, server: pg1, target: { latest: true } } } } }`;
      return await deployment.mustPgswarm(
        'apply',
        '-f',
        deployment.file('copy.yaml', file),
        '--wait=300',
      );
    };
    const isAnyRunning = async (): Promise<string> => {
      const query = `select exists (select from ticks where at > pg_postmaster_start_time()),
        exists (select from pg_stat_activity where backend_type like 'TimescaleDB%Scheduler%')`;
      return (
        await deployment.mustPgswarm(
          'psql',
          'copy',
          '--superuser',
          '--',
          '-qAt',
          '-djobs',
          '-c',
          query,
        )
      ).trim();
    };
    await applyCopy(false);
    await expectJobToRun();
    expect(await isAnyRunning()).to.equal('f|f');
    await applyCopy(true);
    await eventually(async () => expect(await isAnyRunning()).to.equal('t|t'));
    await deployment.mustPgswarm('delete', 'copy', '--volumes', '--yes');
  });

  it('are restored from a dump', async () => {
    const output = await deployment.mustPgswarm('backup', CLUSTER, '--method=dump');
    const [id = ''] = /\d{8}T\d{6}Z/.exec(output) ?? [];
    await sql('app', 'drop table readings');
    for (const database of ['app', 'jobs']) {
      await deployment.mustPgswarm(
        'load',
        CLUSTER,
        id,
        `--database=${database}`,
        '--replace',
        '--yes',
      );
    }
    await expectContents('app');
    await expectJobToRun();
  });

  for (const format of ['plain', 'custom', 'directory']) {
    it(`are loaded from a file in the ${format} format`, async () => {
      const script = `cd $(mktemp -d) && pg_dump -h /run/pgswarm -F ${format} -f dump app && tar -c dump | base64`;
      const archive = deployment.file(`${format}.tar`, '');
      const encoded = await deployment.inside('pgswarm-orders-pg1', ['sh', '-c', script]);
      writeFileSync(archive, Buffer.from(encoded, 'base64'));
      await run(['sh', '-c', 'mkdir "$0.d" && tar -xf "$0" -C "$0.d"', archive]);
      await deployment.mustPgswarm(
        'load',
        CLUSTER,
        `${archive}.d/dump`,
        `--database=${format}`,
        '--no-owner',
      );
      await expectContents(format);
    });
  }

  for (const format of ['plain', 'custom']) {
    it(`include pg_cron's jobs after a load in the ${format} format`, async () => {
      const script = `pg_dump -h /run/pgswarm -F ${format} jobs | base64`;
      const file = deployment.file(`jobs.${format}`, '');
      writeFileSync(
        file,
        Buffer.from(await deployment.inside('pgswarm-orders-pg1', ['sh', '-c', script]), 'base64'),
      );
      await deployment.mustPgswarm('load', CLUSTER, file, '--database=jobs', '--replace', '--yes');
      await expectJobToRun();
    });
  }

  it('updates TimescaleDB although the image lacks the old library', async () => {
    const versionSql = "select extversion from pg_extension where extname = 'timescaledb'";
    const current = await sql('app', versionSql);
    const previous = await sql(
      'postgres',
      `select source from pg_extension_update_paths('timescaledb')
      where target = '${current}' and path is not null and source ~ '^[0-9.]+$'
      order by string_to_array(source, '.')::int[] desc limit 1`,
    );
    await sql(
      'app',
      `update _timescaledb_catalog.metadata set value = '${previous}' where key = 'timescaledb_version';
      update pg_extension set extversion = '${previous}' where extname = 'timescaledb'`,
    );
    await apply(`timescaledb=${current}`);
    await eventually(async () => expect(await sql('app', versionSql)).to.equal(current));
    await expectContents('app');
  });
});
