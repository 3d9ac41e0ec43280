/**
 * The life of the smallest cluster file on a real Swarm, which `npm test` runs. An application in the
 * Swarm writes through one host name. After each step, every server must have exactly the expected rows.
 */
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { expect } from 'chai';
import { isSettled } from '../matrix/cluster';
import { run, waitFor } from '../lab/shell';
import { Deployment, ROOT } from './deployment';
import { SwarmApplication } from './swarm-application';

const CLUSTER = 'story';
const SERVERS = ['pg1', 'pg2', 'pg3'];
const ALL_ROWS = 'select id from visits order by id';

const clusterFile = (primary: string): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17 }
  primary: ${primary}
  servers:
    - { name: pg1, node: { hostname: n1 } }
    - { name: pg2, node: { hostname: n2 } }
    - { name: pg3, node: { hostname: n3 } }
`;

describe('a minimal cluster on a real Swarm', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let application: SwarmApplication;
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
  async function whileWriting(step: () => Promise<unknown>): Promise<void> {
    const acknowledged = await application.whileWriting(step);
    const found = await readEverywhere();
    const present = new Set(found);
    const missing = [...rows, ...acknowledged].filter((row) => !present.has(row));
    expect(missing, 'missing rows').to.deep.equal([]);
    rows = found;
  }

  before(async () => {
    deployment = await Deployment.open();
    application = new SwarmApplication(deployment);
    await application.remove();
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'story');
  });

  after(async () => {
    await deployment.lab.repair();
    await application.remove();
    await deployment.clear();
  });

  const now = (): Promise<string> =>
    deployment.sql(CLUSTER, "select to_json(clock_timestamp()) #>> '{}'");

  it('can fail over and be restored as soon as it has been created', async () => {
    await declare('pg1');
    expect((await deployment.status(CLUSTER))?.synchronous?.guaranteed).to.match(/pg2.*pg3/);
    expect(await deployment.mustPgswarm('backups', CLUSTER)).to.match(/\d{8}T\d{6}Z/);
    await application.start(CLUSTER, 'n3');
    await whileWriting(() => deployment.ready(CLUSTER, 'pg1'));
  });

  it('listens on no database port of any node', async () => {
    const { lab } = deployment;
    for (const node of lab.nodes()) {
      const connect = async (port: number): Promise<string> => {
        const socket = createConnection(port, lab.address(node));
        return await once(socket, 'connect')
          .then(() => 'open', String)
          .finally(() => socket.destroy());
      };
      expect(await connect(2377), node).to.equal('open');
      for (const port of [5432, 6432]) expect(await connect(port), node).to.include('ECONNREFUSED');
    }
    const ports = ['service', 'ls', '--filter', `name=pgswarm-${CLUSTER}`, '--quiet'];
    const ids = (await deployment.docker(ports)).split('\n');
    expect(await deployment.docker(['service', 'inspect', ...ids])).not.to.include('PublishedPort');
  });

  it('switches over when the file names a different primary', async () => {
    await whileWriting(() => declare('pg2'));
    expect(await query('pg2', 'select pg_is_in_recovery()')).to.equal('f');
  });

  it("fails over when the primary's node is lost, and takes the old primary back", async () => {
    target = { time: await now(), rows };
    await whileWriting(async () => {
      await deployment.lab.kill('n2');
      await application.untilWritten();
      await deployment.lab.repair();
    });
    expect(await query('pg2', 'select pg_is_in_recovery()')).to.equal('t');
  });

  it('gets a dropped table back with every row', async () => {
    const time = await now();
    await deployment.sql(CLUSTER, 'drop table visits');
    const dump = await deployment.mustPgswarm(
      ...['dump', CLUSTER, '--table', 'visits', '--time', time, '--transaction'],
    );
    const env = { ...process.env, DOCKER_HOST: await deployment.manager() };
    const psql = [process.execPath, join(ROOT, 'dist/main.js'), 'psql', CLUSTER, '--superuser'];
    await run(psql, { env, input: dump });
    expect(await readEverywhere()).to.deep.equal(rows);
  });

  it('dumps in the tar format, which needs temporary files despite the read-only root', async () => {
    const file = `${deployment.file('visits', '')}.tar`;
    await deployment.mustPgswarm('dump', CLUSTER, '--format', 'tar', '-o', file);
    const contents = await run(['tar', '-xOf', file, '--wildcards', '[0-9]*.dat']);
    expect(contents.match(/^\d+$/gm)).to.have.members(rows);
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
