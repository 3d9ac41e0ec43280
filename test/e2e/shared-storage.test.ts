/**
 * Tests shared storage under write load with a switchover, a lost node and a frozen node. No
 * acknowledged row may be lost.
 */
import { expect } from 'chai';
import { eventually } from '../support/eventually';
import { Writer } from '../support/writer';
import { missingIds } from '../support/writes';
import { Deployment } from './deployment';
import { SHARED, SharedDisk } from './shared-disk';

const CLUSTER = 'onedisk';

const spec = (primary: string): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.224.0/24 }
  sharedStorage: { path: ${SHARED} }
  primary: ${primary}
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5453 }
    - { name: pg2, node: { hostname: n2 }, port: 5453 }
    - { name: pg3, node: { hostname: n3 }, port: 5453 }
`;

describe('a cluster on shared storage', function () {
  this.timeout(400_000);
  let deployment: Deployment;
  let disk: SharedDisk | null = null;
  let writer: Writer | null = null;

  const onServer = async (server: string, query: string): Promise<string> => {
    const psql = ['psql', '-h', '/run/pgswarm', '-U', 'postgres', '-d', 'app', '-qAtc', query];
    return await deployment.inside(`pgswarm-${CLUSTER}-${server}`, psql);
  };
  const apply = async (primary: string): Promise<void> => {
    const file = deployment.directFile('onedisk.yaml', spec(primary));
    await deployment.mustPgswarm('apply', '-f', file, '--wait=180');
  };
  const primaryNow = async (): Promise<string> => (await deployment.status(CLUSTER))?.primary ?? '';
  const nodeOf = (server: string): string => server.replace('pg', 'n');
  /** Asserts that the current primary has every acknowledged row. */
  const expectEveryRow = async (): Promise<void> => {
    // The writer continues, so copy its attempts before the query takes its snapshot.
    const [run, attempts] = [writer!.run, [...writer!.attempts]];
    const query = `select id from pgswarm_writer where run = '${run}' order by id`;
    const written = (await onServer(await primaryNow(), query)).split('\n').map(Number);
    expect(missingIds(attempts, written)).to.deep.equal([]);
  };
  /**
   * Waits until the other servers are ready to take over and have no data directory of their own.
   */
  const untilOthersAreReady = async (): Promise<void> => {
    const { primary } = await deployment.until(
      CLUSTER,
      'every other server ready to take over',
      ({ primary: name, servers }) =>
        servers.every((each) => each.name === name || each.state === 'ready to take over'),
    );
    await eventually(async () => {
      for (const server of ['pg1', 'pg2', 'pg3']) {
        const names = await disk!.list(`${CLUSTER}/${server}`);
        expect(names.includes('pgdata'), server).to.equal(server === primary);
      }
    });
  };

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    disk = await SharedDisk.create(deployment.lab);
    if (disk === null) {
      console.log('    skipped: mkfs.xfs or losetup is missing on this machine');
      this.skip();
    }
    await apply('pg1');
    const uri = await deployment.mustPgswarm('connect', CLUSTER, '--with-password');
    writer = new Writer(uri.trim());
    await writer.start();
    await untilOthersAreReady();
  });

  afterEach(async function () {
    if (this.currentTest?.state === 'failed') await deployment.keepLogs(CLUSTER, 'shared-storage');
  });

  after(async () => {
    await writer?.stop();
    await deployment.lab.repair();
    if (writer !== null) await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
    await disk?.remove();
  });

  it('switches over to the declared primary, which copies the backup', async () => {
    await deployment.mustPgswarm('backup', CLUSTER);
    const sinceMs = writer!.now();
    await apply('pg2');
    await writer!.waitForWrites(50, 60_000);
    console.log(`      writes stopped for ${gapSince(writer!, sinceMs)}`);
    await expectEveryRow();
    await untilOthersAreReady();
    await deployment.until(CLUSTER, 'the backup on pg2', ({ backups }) =>
      backups.some(({ on }) => on.includes('pg2')),
    );
  });

  it('fails over when a node is lost, and lets the node rejoin', async () => {
    const sinceMs = writer!.now();
    await deployment.lab.kill('n2');
    await writer!.waitForWrites(50, 60_000);
    console.log(`      writes stopped for ${gapSince(writer!, sinceMs)}`);
    expect(await primaryNow()).to.not.equal('pg2');
    await expectEveryRow();
    await deployment.lab.start('n2');
    await disk!.mount('n2');
    await untilOthersAreReady();
  });

  it('is not corrupted by a frozen node that resumes', async () => {
    const before = await primaryNow();
    const sinceMs = writer!.now();
    await deployment.lab.freeze(nodeOf(before));
    await writer!.waitForWrites(50, 90_000);
    console.log(`      writes stopped for ${gapSince(writer!, sinceMs)}`);
    await deployment.lab.thaw(nodeOf(before));
    await untilOthersAreReady();
    expect(await primaryNow()).to.not.equal(before);
    await expectEveryRow();
    // Verify the integrity of all B-tree indexes.
    const checked =
      'create extension if not exists amcheck; select count(bt_index_check(indexrelid)) > 0 from pg_index';
    const btrees = `${checked} join pg_class c on c.oid = indexrelid where relam = (select oid from pg_am where amname = 'btree') and relpersistence = 'p'`;
    expect(await onServer(await primaryNow(), btrees)).to.equal('t');
  });

  it('treats a server as ineligible if its node has not mounted the storage', async () => {
    const primary = await primaryNow();
    const server = ['pg1', 'pg2', 'pg3'].find((name) => name !== primary) ?? '';
    const restart = async (): Promise<void> =>
      await deployment.killContainer(`pgswarm-${CLUSTER}-${server}`);
    await disk!.unmount(nodeOf(server));
    await restart();
    const { servers } = await deployment.until(
      CLUSTER,
      `${server} back, and not ready`,
      ({ servers: all }) =>
        all.some(({ name, state }) => name === server && /not ready|Volume/.test(state)),
    );
    const { eligible, because } = servers.find(({ name }) => name === server)!;
    expect({ eligible, because }).to.deep.include({ eligible: false });
    expect(because).to.match(/could not use the|cannot be used|cannot find \w+'s data directory/);
    // The new mount becomes visible when the container is next replaced, which happens
    // automatically.
    await disk!.mount(nodeOf(server));
    await untilOthersAreReady();
  });
});

const gapSince = (writer: Writer, sinceMs: number): string =>
  `${(writer.longestGap(sinceMs).durationMs / 1000).toFixed(2)} s`;
