/**
 * Tests a cascading standby under write load while its upstream is killed, promoted and demoted.
 * The standby must receive every row without being recloned.
 */
import { expect } from 'chai';
import { eventually } from '../support/eventually';
import { Writer } from '../support/writer';
import { missingIds } from '../support/writes';
import { Deployment } from './deployment';

const CLUSTER = 'cascade';

const spec = (primary: string): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.222.0/24 }
  replication: { synchronous: { number: 1, durability: required } }
  primary: ${primary}
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5452 }
    - { name: pg2, node: { hostname: n2 }, port: 5452 }
    - { name: pg3, node: { hostname: n3 }, port: 5452, upstream: pg2 }
`;

describe('a cascading standby', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let writer: Writer;

  const onServer = async (server: string, query: string): Promise<string> => {
    const psql = ['psql', '-h', '/run/pgswarm', '-U', 'postgres', '-d', 'app', '-qAtc', query];
    return await deployment.inside(`pgswarm-${CLUSTER}-${server}`, psql);
  };
  const standbysOf = async (server: string): Promise<string> =>
    await onServer(
      server,
      `select string_agg(application_name, ' ' order by 1) from pg_stat_replication where state = 'streaming'`,
    );
  const pg3Follows = async (upstream: string): Promise<void> => {
    await deployment.until(CLUSTER, `pg3 streaming from ${upstream}`, ({ servers }) => {
      const { follows, state } = servers.find(({ name }) => name === 'pg3') ?? {};
      return follows?.server === upstream && state === 'streaming';
    });
    await eventually(async () => expect(await standbysOf(upstream)).to.include('pg3'));
  };
  const apply = async (primary: string): Promise<void> => {
    const file = deployment.directFile('cascade.yaml', spec(primary));
    await deployment.mustPgswarm('apply', '-f', file, '--wait=120');
  };
  const expectWritesContinue = async (): Promise<void> => writer.waitForWrites(20, 120_000);

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    await apply('pg1');
    const uri = await deployment.mustPgswarm('connect', CLUSTER, '--with-password');
    writer = new Writer(uri.trim());
    await writer.start();
    await deployment.ready(CLUSTER, 'pg1');
    // A reclone or rewind would remove this marker file.
    await onServer('pg3', `copy (select 1) to program 'cat > not-cloned'`);
  });

  afterEach(async function () {
    if (this.currentTest?.state === 'failed') await deployment.keepLogs(CLUSTER, 'cascade');
  });

  after(async () => {
    await writer.stop();
    await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
  });

  it('streams from its upstream and is not a synchronous standby', async () => {
    await pg3Follows('pg2');
    expect(await standbysOf('pg1')).to.equal('pg2');
    const { synchronous } = (await deployment.status(CLUSTER))!;
    expect(synchronous?.guaranteed).to.equal('pg2');
    expect(await deployment.mustPgswarm('status', CLUSTER)).to.include('pg3 replicates from pg2');
    await expectWritesContinue();
  });

  it('streams from the primary while its upstream is down, then switches back', async () => {
    const killed = deployment.killContainer(`pgswarm-${CLUSTER}-pg2`);
    await pg3Follows('pg1');
    await expectWritesContinue();
    await killed;
    const { servers } = (await deployment.status(CLUSTER))!;
    expect(servers.find(({ name }) => name === 'pg3')?.follows?.because).to.match(/pg2/);
    await pg3Follows('pg2');
    await expectWritesContinue();
  });

  it('keeps its upstream when the upstream is promoted and demoted', async () => {
    await apply('pg2');
    await deployment.ready(CLUSTER, 'pg2');
    await pg3Follows('pg2');
    await expectWritesContinue();
    await apply('pg1');
    await deployment.ready(CLUSTER, 'pg1');
    await pg3Follows('pg2');
    expect(await standbysOf('pg1')).to.equal('pg2');
    await expectWritesContinue();
  });

  it('has every row at the end and was never recloned', async () => {
    await writer.stop();
    const rows = `select id from pgswarm_writer where run = '${writer.run}' order by id`;
    const written = await onServer('pg1', rows);
    const missing = missingIds(writer.attempts, written.split('\n').map(Number));
    expect(missing, 'acknowledged rows that are missing').to.deep.equal([]);
    await eventually(async () => expect(await onServer('pg3', rows)).to.equal(written));
    expect(writer.acknowledged).to.be.above(100);
    expect(await onServer('pg3', `select pg_read_file('not-cloned')`)).to.equal('1');
  });
});
