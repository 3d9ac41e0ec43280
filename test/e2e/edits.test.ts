/** Applies edits that change several things at once, while a client writes. */
import { expect } from 'chai';
import { Writer } from '../support/writer';
import { Deployment } from './deployment';
import {
  buildUriForAllNodes,
  deleteWithRemovedServers,
  formatClusterFile,
  REQUIRED,
} from './edited-cluster';

const CLUSTER = 'edited';
const LIMITED = 'resources: { limits: { memory: 1GB } }';

describe('edits on a real Swarm', function () {
  this.timeout(600_000);
  let deployment: Deployment;
  let uri: string;
  const acknowledged: string[] = [];

  const fileOf = (primary: string, servers: string, ...more: readonly string[]): string =>
    deployment.directFile('edited.yaml', formatClusterFile(CLUSTER, primary, servers, more));

  /** Applies a file under load, compares the rows, and returns the number of changes of primary. */
  async function converge(file: string): Promise<number> {
    const before = await deployment.status(CLUSTER);
    const writer = new Writer(uri, { intervalMs: 50 });
    await writer.start();
    const sinceMs = writer.now();
    try {
      await deployment.mustPgswarm('apply', '-f', file, '--wait=500');
      await writer.waitForWrites(10, 60_000);
    } finally {
      await writer.stop();
    }
    console.log(`      longest pause: ${Math.round(writer.longestGap(sinceMs).durationMs)} ms`);
    acknowledged.push(
      ...writer.attempts
        .filter(({ outcome }) => outcome === 'acknowledged')
        .map(({ id }) => `${writer.run}|${id}`),
    );
    const present = new Set(
      (await deployment.sql(CLUSTER, 'select run, id from pgswarm_writer')).split('\n'),
    );
    expect(
      acknowledged.filter((row) => !present.has(row)),
      'missing rows',
    ).to.deep.equal([]);
    return (await deployment.status(CLUSTER))!.term - before!.term;
  }

  const placesOf = async (): Promise<string | undefined> =>
    (await deployment.status(CLUSTER))?.servers
      .map(({ name, node }) => `${name}@${node}`)
      .join(' ');

  before(async () => {
    deployment = await Deployment.open();
    await deployment.mustPgswarm('apply', '-f', fileOf('pg1', 'pg1@n1'), '--wait=180');
    uri = await buildUriForAllNodes(deployment, CLUSTER);
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'edits');
  });

  after(async () => {
    await deleteWithRemovedServers(deployment, CLUSTER);
  });

  it('add servers and require a standby', async () => {
    await deployment.mustPgswarm('backup', CLUSTER);
    expect(await converge(fileOf('pg1', 'pg1@n1 pg2@n2 pg3@n3', REQUIRED))).to.equal(0);
  });

  it('switch over once for a new primary with a memory limit', async () => {
    expect(await converge(fileOf('pg2', 'pg1@n1 pg2@n2 pg3@n3', REQUIRED, LIMITED))).to.equal(1);
  });

  it('leave servers with their data when their nodes are exchanged', async () => {
    const file = fileOf('pg2', 'pg1@n3 pg2@n2 pg3@n1', REQUIRED, LIMITED);
    await deployment.mustPgswarm('apply', '-f', file);
    await deployment.until(CLUSTER, 'a request for a reclone', ({ conditions }) =>
      conditions.some(({ reason }) => reason === 'RecloneRequired'),
    );
    expect(await placesOf()).to.equal('pg1@n1 pg2@n2 pg3@n3');
  });

  it('move all servers to new names on the same ports, with their backups', async () => {
    const { backups } = (await deployment.status(CLUSTER))!;
    expect(await converge(fileOf('a', 'a@n3 b@n1 c@n2', REQUIRED, LIMITED))).to.equal(1);
    expect(await placesOf()).to.equal('a@n3 b@n1 c@n2');
    const kept = (await deployment.status(CLUSTER))!.backups;
    expect(kept.map(({ id }) => id)).to.deep.equal(backups.map(({ id }) => id));
  });
});
