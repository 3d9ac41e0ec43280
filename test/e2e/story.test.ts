/**
 * The life of one cluster on a real Swarm, which `npm test` runs. After each step, every server must
 * have exactly the expected rows.
 */
import { expect } from 'chai';
import { isSettled } from '../matrix/cluster';
import { waitFor } from '../lab/shell';
import { Writer } from '../support/writer';
import { Deployment } from './deployment';

const CLUSTER = 'story';
const SERVERS = ['pg1', 'pg2', 'pg3'];
const ALL_ROWS = 'select run, id from pgswarm_writer order by run, id';

const clusterFile = (primary: string): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17 }
  replication: { synchronous: { number: 1, durability: required } }
  primary: ${primary}
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
    - { name: pg3, node: { hostname: n3 } }
`;

describe('a cluster on a real Swarm', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let uri: string;
  /** The contents of the table after the previous step. */
  let rows: readonly string[] = [];
  /** A moment between the switchover and the failover, so that the restore must cross a timeline. */
  let target: { readonly time: string; readonly rows: readonly string[] };

  const declare = (primary: string): Promise<string> =>
    deployment.mustPgswarm(
      'apply',
      '-f',
      deployment.file('story.yaml', clusterFile(primary)),
      '--wait=180',
    );

  const query = (server: string, sql: string): Promise<string> =>
    deployment.inside(`pgswarm-${CLUSTER}-${server}`, [
      ...['psql', '-h', '/run/pgswarm', '-U', 'postgres', '-d', 'app', '-qAt', '-c', sql],
    ]);

  /** Returns the primary's rows, after checking that each standby has replayed the same ones. */
  async function readEverywhere(): Promise<readonly string[]> {
    const primary = (await deployment.until(CLUSTER, 'every standby streaming', isSettled))
      .primary!;
    const expected = (await query(primary, ALL_ROWS)).split('\n');
    const end = await query(primary, 'select pg_current_wal_flush_lsn()');
    for (const standby of SERVERS.filter((server) => server !== primary)) {
      const replayed = `select pg_last_wal_replay_lsn() >= '${end}'`;
      await waitFor(`${standby} to replay ${end}`, 60_000, async () =>
        (await query(standby, replayed)) === 't' ? true : undefined,
      );
      expect((await query(standby, ALL_ROWS)).split('\n'), standby).to.deep.equal(expected);
    }
    return expected;
  }

  /** Runs a step while a client writes. No earlier row and no acknowledged write may be missing. */
  async function whileWriting(step: (writer: Writer) => Promise<unknown>): Promise<void> {
    const writer = new Writer(uri, { intervalMs: 20 });
    await writer.start();
    try {
      await step(writer);
      await writer.waitForWrites(20, 120_000);
    } finally {
      await writer.stop();
    }
    const acknowledged = writer.attempts
      .filter(({ outcome }) => outcome === 'acknowledged')
      .map(({ id }) => `${writer.run}|${id}`);
    const found = await readEverywhere();
    const present = new Set(found);
    const missing = [...rows, ...acknowledged].filter((row) => !present.has(row));
    expect(missing, 'missing rows').to.deep.equal([]);
    rows = found;
  }

  before(async () => {
    deployment = await Deployment.open();
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'story');
  });

  after(async () => {
    await deployment.lab.repair();
    await deployment.clear();
  });

  it('is created from a file, and replicates to both standbys', async () => {
    await declare('pg1');
    uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
    await whileWriting(() => deployment.ready(CLUSTER, 'pg1'));
  });

  it('takes a backup', async () => {
    await whileWriting(() => deployment.mustPgswarm('backup', CLUSTER));
  });

  it('switches over when the file names a different primary', async () => {
    await whileWriting(() => declare('pg2'));
    expect(await query('pg2', 'select pg_is_in_recovery()')).to.equal('f');
  });

  it("fails over when the primary's node is lost, and takes the old primary back", async () => {
    const time = await deployment.sql(CLUSTER, "select to_json(clock_timestamp()) #>> '{}'");
    target = { time, rows };
    await whileWriting(async (writer) => {
      const old = writer.server;
      await deployment.lab.kill('n2');
      await writer.waitForOtherServer(old, 120_000);
      await deployment.lab.repair();
    });
  });

  it('is restored to the moment before the failover, and accepts writes again', async () => {
    expect(rows).to.have.length.above(target.rows.length);
    await deployment.mustPgswarm('restore', CLUSTER, '--time', target.time, '--yes', '--wait=120');
    const { conditions } = (await deployment.status(CLUSTER))!;
    expect(conditions.find(({ type }) => type === 'Ready')).to.include({
      status: 'False',
      reason: 'RestoreUndecided',
    });
    await deployment.mustPgswarm('restore', CLUSTER, '--accept', '--yes', '--wait=120');
    rows = await readEverywhere();
    expect(rows).to.deep.equal(target.rows);
    await whileWriting(() => Promise.resolve());
  });
});
