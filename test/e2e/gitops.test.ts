/** Tests that the operator tracks a Git repository and switches over in response to a commit. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type ClusterState } from '../../src/core/state';
import {
  Colleague,
  makeRepository,
  startDaemon,
  type GitServer,
} from '../integration/support/git-server';
import { Deployment } from './deployment';

const CLUSTER = 'pushed';
const FILE = 'clusters/pushed.yaml';

const pair = (primary: string): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.219.0/24 }
  primary: ${primary}
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5458 }
    - { name: pg2, node: { hostname: n2 }, port: 5458 }
`;

describe('an operator that follows a Git repository', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let folder: string;
  let server: GitServer;
  let jane: Colleague;

  before(async function () {
    this.timeout(900_000);
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-gitops-'));
    const bare = join(folder, 'served/fleet.git');
    makeRepository(bare);
    jane = new Colleague(bare, join(folder, 'jane'));
    jane.write(FILE, pair('pg1')).push('Begin');
    deployment = await Deployment.open();
    const host = deployment.addressForNodes();
    server = await startDaemon(join(folder, 'served'), { host });
    await deployment.update([
      ...['service', 'update', '-q', '-d'],
      ...['--env-add', `PGSWARM_GIT_REPOSITORY=${server.url}/fleet.git`],
      ...['--env-add', 'PGSWARM_GIT_POLL=2s', '--env-add', 'PGSWARM_GIT_PATH=clusters'],
      'pgswarm_operator',
    ]);
  });

  after(async () => {
    // Remove the file first, or the operator would recreate the cluster.
    jane.remove(FILE).push('Take it away');
    await deployment.until(CLUSTER, 'a file that is gone', ({ conditions }) =>
      conditions.some(({ reason }) => reason === 'PathEmpty'),
    );
    await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
    const added = ['REPOSITORY', 'POLL', 'PATH'].flatMap((name) => [
      '--env-rm',
      `PGSWARM_GIT_${name}`,
    ]);
    await deployment.update(['service', 'update', '-q', '-d', ...added, 'pgswarm_operator']);
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  it('creates a cluster from a pushed file', async () => {
    const { source } = await deployment.ready(CLUSTER, 'pg1');
    expect(source).to.deep.include({ kind: 'git', path: FILE });
  });

  it('switches over when a commit changes the primary', async () => {
    const id = jane.write(FILE, pair('pg2')).push('Move the primary');
    const pushedAtMs = Date.now();
    await deployment.ready(CLUSTER, 'pg2');
    const { events } = await deployment.record<ClusterState>(`pgswarm.${CLUSTER}.state`);
    const begun = events.findLast(({ rule }) => rule === 'switchover-begin')!;
    console.log(`      begun ${Date.parse(begun.at) - pushedAtMs} ms after the push`);
    const { stdout } = await deployment.pgswarm('events', CLUSTER);
    expect(stdout.replaceAll(/\s+/g, ' ')).to.include(`commit ${id.slice(0, 7)} by Jane Doe`);
  });

  it('resumes syncing after a Git outage and a change of operator leader', async () => {
    await server.stop();
    await deployment.until(CLUSTER, 'an unreachable repository', ({ conditions }) =>
      conditions.some(({ type, status }) => type === 'SourceFollowed' && status === 'False'),
    );
    await deployment.killLeader();
    const { hostname: host, port } = new URL(server.url);
    server = await startDaemon(join(folder, 'served'), { host, port: Number(port) });
    jane.write(FILE, pair('pg1')).push('Move it back');
    await deployment.ready(CLUSTER, 'pg1');
  });
});
