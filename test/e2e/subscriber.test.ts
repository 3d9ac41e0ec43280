/**
 * Tests an external logical subscriber across switchovers and failovers under write load. It must
 * receive every row exactly once.
 */
import { expect } from 'chai';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { isSettled } from '../matrix/cluster';
import { eventually } from '../support/eventually';
import { Writer } from '../support/writer';
import { Deployment } from './deployment';

const SOURCE = 'source';
const COPY = 'copy';
const TABLE = 'written';
const PORT = 5460;
const PASSWORD = 'subscriber-of-a-test';
/** Each round performs two switchovers and kills the primary once. */
const ROUNDS = Number(process.env['PGSWARM_ROUNDS'] ?? 1);

const source = (): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${SOURCE} }
spec:
  postgres:
    version: 17
    parameters: { shared_buffers: 64MB, wal_level: logical }
    hba: [host app subscriber all scram-sha-256, host all all all scram-sha-256]
  network: { subnet: 10.0.221.0/24 }
  primary: pg1
  servers:
${[1, 2, 3].map((n) => `    - { name: pg${n}, node: { hostname: n${n} }, port: ${PORT} }`).join('\n')}
`;

const copy = (): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${COPY} }
spec:
  postgres: { version: 17, parameters: { shared_buffers: 64MB } }
  network: { subnet: 10.0.222.0/24 }
  primary: pg1
  servers: [{ name: pg1, node: { hostname: n3 }, port: ${PORT + 1} }]
`;

/** Summarizes the table as its row count, distinct row count and a checksum. */
const ROWS = `select count(*) || ' rows, ' || count(distinct (run, id)) || ' different, '
  || coalesce(sum(hashtext(run || id)), 0) from ${TABLE}`;

describe('a subscriber on a real Swarm', function () {
  this.timeout(400_000);
  let deployment: Deployment;
  let writers: readonly Writer[] = [];

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    await deployment.mustPgswarm('apply', '-f', deployment.directFile('source.yaml', source()));
    await deployment.mustPgswarm('apply', '-f', deployment.directFile('copy.yaml', copy()));
    await deployment.ready(SOURCE, 'pg1');
    await deployment.ready(COPY, 'pg1');
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() !== true) return;
    await deployment.keepLogs(SOURCE, 'subscriber');
    await deployment.keepLogs(COPY, 'subscriber');
  });

  after(async () => {
    await Promise.all(writers.map(async (writer) => await writer.stop()));
    await deployment.clear();
  });

  it('starts replicating from the primary', async () => {
    const uri = (await deployment.mustPgswarm('connect', SOURCE, '--with-password')).trim();
    writers = [1, 2].map(() => new Writer(uri, { table: TABLE, intervalMs: 20 }));
    for (const writer of writers) await writer.start();
    const role = `create role subscriber login replication password '${PASSWORD}'`;
    await deployment.asSuperuser(SOURCE, 'pg1', role);
    await deployment.sql(SOURCE, `grant select on ${TABLE} to subscriber`);
    await deployment.sql(SOURCE, `create publication feed for table ${TABLE}`);

    const columns = await deployment.sql(
      SOURCE,
      `select string_agg(attname || ' ' || format_type(atttypid, atttypmod), ', ' order by attnum)
         from pg_attribute where attrelid = '${TABLE}'::regclass and attnum > 0`,
    );
    // The table has no primary key, so duplicate deliveries remain visible.
    await deployment.sql(COPY, `create table ${TABLE} (${columns})`);
    const hosts = ['n1', 'n2', 'n3'].map((node) => deployment.lab.address(node));
    const connection = `host=${hosts.join(',')} port=${PORT} dbname=app user=subscriber password=${PASSWORD} target_session_attrs=read-write connect_timeout=2`;
    await deployment.inside(`pgswarm-${COPY}-pg1`, [
      ...['psql', '-h', '/run/pgswarm', '-U', 'postgres', '-d', 'app', '-qAt', '-c'],
      `create subscription feed connection '${connection}' publication feed with (failover = true)`,
    ]);
    await eventually(async () => expect(await rowsOnCopy()).to.be.greaterThan(0));
  });

  const rowsOnCopy = async (): Promise<number> =>
    Number(await deployment.sql(COPY, `select count(*) from ${TABLE}`));

  const copiesOn = async (server: string): Promise<string> =>
    await deployment.inside(`pgswarm-${SOURCE}-${server}`, [
      ...['psql', '-h', '/run/pgswarm', '-U', 'postgres', '-qAt', '-c'],
      'select count(*) from pg_replication_slots where synced and not temporary and invalidation_reason is null',
    ]);

  /** Waits until the subscriber receives a row written after this call. */
  async function untilFollowing(): Promise<void> {
    const before = await deployment.sql(SOURCE, `select count(*) from ${TABLE}`);
    await eventually(async () => expect(await rowsOnCopy()).to.be.greaterThan(Number(before)));
  }

  /** Waits for a stable cluster, whose primary may differ from the declared one. */
  const settled = async (isSo: (status: ClusterStatus) => boolean): Promise<ClusterStatus> =>
    await deployment.until(
      SOURCE,
      'the expected primary with all standbys streaming',
      (status) => isSettled(status) && isSo(status),
    );

  for (let round = 1; round <= ROUNDS; round += 1) {
    it(`continues after switchovers and a failover, round ${round} of ${ROUNDS}`, async () => {
      for (const server of ['pg2', 'pg3']) {
        // The previous round may already have promoted this server.
        if ((await deployment.status(SOURCE))?.primary !== server) {
          await deployment.mustPgswarm('promote', SOURCE, server, '--yes', '--wait', '120');
        }
        await settled(({ primary }) => primary === server);
        await untilFollowing();
      }
      // A recently demoted server needs time to synchronize the slot.
      for (const server of ['pg1', 'pg2']) {
        await eventually(async () => expect(await copiesOn(server)).to.equal('1'));
      }
      await deployment.untilGuaranteed(SOURCE, '1 of pg1, pg2');
      await deployment.forceFailover(SOURCE);
      await settled(({ primary }) => primary !== 'pg3');
      await untilFollowing();
    });
  }

  it('has every row exactly once', async () => {
    await Promise.all(writers.map(async (writer) => await writer.stop()));
    const expected = await deployment.sql(SOURCE, ROWS);
    await eventually(async () => expect(await deployment.sql(COPY, ROWS)).to.equal(expected));
    const [, all, different] = /^(\d+) rows, (\d+) different/.exec(expected) ?? [];
    expect(all).to.equal(different);
    console.log(`      ${expected}`);
  });
});
