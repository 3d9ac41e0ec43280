/** Tests the operator with a real Git server: HTTPS, webhooks, statuses and a protected branch. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { type ClusterState } from '../../src/core/model/state';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { type Colleague } from '../integration/support/git-server';
import { Deployment } from './deployment';
import { formatClusterFile } from './edited-cluster';
import { Gitea } from './gitea';

const CLUSTER = 'pushed';
const FILE = 'clusters/pushed.yaml';
const FIELDS = ['failover: { failback: adopt }', 'deletionPolicy: delete'];

const pair = (primary: string, name = CLUSTER): string =>
  formatClusterFile(name, primary, 'pg1@n1 pg2@n2', FIELDS);

const hasReason =
  (wanted: string) =>
  ({ conditions }: ClusterStatus): boolean =>
    conditions.some(({ reason }) => reason === wanted);

describe('an operator that follows a Git repository', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let gitea: Gitea;
  let jane: Colleague;

  const readEvents = async (): Promise<ClusterState['events']> =>
    (await deployment.record<ClusterState>(`pgswarm.${CLUSTER}.state`)).events;

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    gitea = await Gitea.create(deployment);
    jane = gitea.createWorkingCopy();
    jane.write(FILE, pair('pg1')).push('Begin');
    await gitea.addWebhook();
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'gitops');
  });

  after(async () => {
    await gitea.remove();
    await deployment.clear();
  });

  it('says at once that it does not trust the certificate', async () => {
    const options = await gitea.prepareInstallation();
    const { stdout, stderr } = await deployment.pgswarm('install', ...options);
    expect(stdout + stderr).to.include('--git-ca');
  });

  it('lists the files and creates the cluster once it has the CA', async () => {
    expect(await deployment.mustPgswarm('install', '--git-ca', 'gitea-ca')).to.include(FILE);
    const { source } = await deployment.ready(CLUSTER, 'pg1');
    expect(source).to.deep.include({ kind: 'git', path: FILE });
  });

  it('switches over after a webhook, and posts the status of the commit', async () => {
    const id = jane.write(FILE, pair('pg2')).push('Move the primary');
    await deployment.ready(CLUSTER, 'pg2');
    expect(await gitea.untilStatus(id)).to.equal('success');
    const { stdout } = await deployment.pgswarm('events', CLUSTER);
    expect(stdout.replaceAll(/\s+/g, ' ')).to.include(`commit ${id.slice(0, 7)} by Jane Doe`);
  });

  it('keeps a cluster whose name is mistyped', async () => {
    const id = jane.write(FILE, pair('pg2', 'Pushed')).push('Mistype the name');
    expect(await gitea.untilStatus(id)).to.equal('failure');
    jane.write(FILE, pair('pg2')).push('Correct the name');
    expect(await deployment.ready(CLUSTER, 'pg2')).to.include({ generation: 2 });
  });

  it('commits a new primary without waiting for a poll', async () => {
    await deployment.mustPgswarm('promote', CLUSTER, 'pg1');
    await deployment.until(CLUSTER, 'a commit', ({ declaredPrimary }) => declaredPrimary === 'pg1');
    expect(readFileSync(join(jane.pull().folder, FILE), 'utf8')).to.equal(pair('pg1'));
  });

  it('reports a protected branch once, with the reason', async () => {
    await deployment.ready(CLUSTER, 'pg1');
    await gitea.api('POST', 'branch_protections', { rule_name: 'main', enable_push: false });
    await deployment.mustPgswarm('promote', CLUSTER, 'pg2');
    await deployment.until(CLUSTER, 'a refused push', hasReason('GitDenied'));
    await gitea.api('DELETE', 'branch_protections/main');
    await gitea.sendWebhook();
    await deployment.until(CLUSTER, 'a commit', ({ declaredPrimary }) => declaredPrimary === 'pg2');
    await deployment.ready(CLUSTER, 'pg2');
    const refusals = (await readEvents()).filter(({ message }) => /protected/i.test(message));
    expect(refusals).to.have.length(1);
    expect(refusals[0]!.message).to.include('primary: pg2');
  });

  it('resumes after an outage of the Git server and a change of operator leader', async () => {
    await gitea.stop();
    await deployment.killLeader();
    await deployment.until(CLUSTER, 'an unreachable repository', hasReason('GitUnreachable'));
    await gitea.start();
    jane.pull().write(FILE, pair('pg1')).push('Move it back');
    await deployment.ready(CLUSTER, 'pg1');
  });
});
