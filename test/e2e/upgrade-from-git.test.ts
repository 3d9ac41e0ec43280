/** A minimal cluster of the previous release keeps its clients and backups when Git applies its file again. */
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from 'pg';
import { type SpecRecord } from '../../src/core/model/spec/spec';
import { type Colleague } from '../integration/support/git-server';
import { productImage } from '../lab/images';
import { run } from '../lab/shell';
import { PREVIOUS_RELEASE } from '../support/releases';
import { queryOnce } from './clients-writing';
import { Deployment } from './deployment';
import { buildRelease, deployRelease } from './earlier-release';
import { formatClusterFile } from './edited-cluster';
import { Gitea } from './gitea';

const CLUSTER = 'heirloom';
const FILE = `clusters/${CLUSTER}.yaml`;
const file = (...more: readonly string[]): string =>
  formatClusterFile(CLUSTER, 'pg1', 'pg1@n1 pg2@n2', more);
const UNRELATED = 'roles: [{ name: reports }]';

describe(`a minimal cluster of ${PREVIOUS_RELEASE.version} that is managed from Git`, function () {
  this.timeout(400_000);
  /** Run in reverse order, even if the setup fails halfway. */
  const cleanups: (() => Promise<unknown>)[] = [];
  let deployment: Deployment;
  let gitea: Gitea;
  let jane: Colleague;
  /** Leads to the primary's published port, without TLS. */
  let uri: string;
  let backups: readonly string[];

  const readSpec = async (): Promise<SpecRecord['spec']> =>
    (await deployment.record<SpecRecord>(`pgswarm.${CLUSTER}.spec`)).spec;

  async function listBackups(): Promise<readonly string[]> {
    const text = await deployment.mustPgswarm('backups', CLUSTER);
    return [...new Set(text.match(/\b\d{8}T\d{6}Z\b/g))].toSorted();
  }

  before(async function () {
    this.timeout(900_000);
    const checkout = (await buildRelease()) ?? this.skip();
    deployment = await Deployment.open();
    gitea = await Gitea.create(deployment);
    cleanups.push(async () => {
      await deployment.mustPgswarm('upgrade', '--image', productImage);
      await gitea.remove();
      await deployment.clear();
    });
    await deployRelease(deployment, checkout);
    const env = { ...process.env, DOCKER_HOST: await deployment.manager() };
    const old = (...args: readonly string[]): Promise<string> =>
      run([process.execPath, join(checkout, 'dist/main.js'), ...args], { env });
    jane = gitea.createWorkingCopy();
    jane.write(FILE, file()).push('Begin');
    await gitea.addWebhook();
    await old('install', ...(await gitea.prepareInstallation()), '--git-ca', 'gitea-ca');
    await deployment.ready(CLUSTER, 'pg1');
    uri = (await old('connect', CLUSTER, '--with-password')).replace(/,[^/]*|\?.*/g, '');
    await queryOnce(uri, 'create table marks as select generate_series(1, 100) id');
    for (let count = 0; count < 3; count += 1) await old('backup', CLUSTER);
    backups = await listBackups();
    expect(backups).to.have.length(3);
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'upgrade');
  });

  after(async () => {
    for (const cleanup of cleanups.toReversed()) await cleanup();
  });

  it('keeps its sessions and settings through the upgrade and an unrelated commit', async () => {
    const before = await readSpec();
    const session = new Client({ connectionString: uri });
    await session.connect();
    try {
      await deployment.mustPgswarm('upgrade', '--image', productImage);
      const commit = jane.write(FILE, file(UNRELATED)).push('Add a role');
      expect(await gitea.untilStatus(commit)).to.equal('success');
      expect(await deployment.ready(CLUSTER, 'pg1')).to.include({ generation: 2 });
      const { roles, ...others } = await readSpec();
      expect(roles).to.have.length(1);
      expect(others).to.deep.equal(before);
      expect((await session.query('insert into marks values (101)')).rowCount).to.equal(1);
    } finally {
      await session.end();
    }
  });

  it('admits the same clients and has the same backups after its servers are upgraded', async () => {
    await deployment.mustPgswarm('upgrade', CLUSTER);
    await deployment.ready(CLUSTER, 'pg1');
    const query = 'select count(*)::int, ssl from marks, pg_stat_ssl where pid = pg_backend_pid()';
    expect(await queryOnce(uri, `${query} group by ssl`)).to.deep.equal([
      { count: 101, ssl: false },
    ]);
    expect(await listBackups()).to.deep.equal(backups);
  });

  it('adopts the current defaults with the lines that the plan prints', async () => {
    const path = deployment.file('heirloom.yaml', file(UNRELATED));
    const plan = await deployment.mustPgswarm('plan', '-f', path);
    const lines = plan.match(/(?<=^ {2})\w+: \{.*/gm) ?? [];
    expect(lines).to.have.length(3);
    const doctor = await deployment.pgswarm('doctor', '-o', 'json');
    for (const line of lines) expect(doctor.stdout).to.include(line);
    jane.write(FILE, file(UNRELATED, ...lines)).push('Adopt the defaults');
    await deployment.until(CLUSTER, 'generation 3', ({ generation }) => generation === 3);
    await deployment.until(CLUSTER, 'no published port', ({ servers }) =>
      servers.every(({ address }) => address === null),
    );
    await deployment.ready(CLUSTER, 'pg1');
    expect(await deployment.sql(CLUSTER, 'select count(*) from marks')).to.equal('101');
    expect(await listBackups()).to.include.members(backups);
    expect((await deployment.pgswarm('doctor', '-o', 'json')).stdout).not.to.include(
      'FormerDefaults',
    );
  });
});
