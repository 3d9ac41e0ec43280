/**
 * Upgrades from the previous release and rolls back, while a client writes. The operators
 * are upgraded first, which restarts no server or endpoint. No acknowledged row may be lost.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { expect } from 'chai';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { productImage } from '../lab/images';
import { run } from '../lab/shell';
import { BUCKET, BUCKET_KEYS, hasStore, openBucket, type Bucket } from '../support/bucket';
import { eventually } from '../support/eventually';
import { PREVIOUS_RELEASE } from '../support/releases';
import { Writer } from '../support/writer';
import { queryOnce } from './clients-writing';
import { Deployment } from './deployment';
import { buildRelease, deployRelease, RELEASE_IMAGE } from './earlier-release';

const SECRET = 'veteran-off-site';
const CLUSTER = 'veteran';
const SERVERS = ['pg1', 'pg2', 'pg3'];

const SPEC = `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.222.0/24 }
  replication: { synchronous: { number: 1, durability: required } }
  primary: pg1
  servers:
${SERVERS.map((name) => `    - { name: ${name}, node: { hostname: n${name.slice(2)} }, port: 5470 }`).join('\n')}
`;

const PAIR = 'plain';
const PAIR_SERVICES = ['pg1', 'pg2'].map((server) => `pgswarm-${PAIR}-${server}`);
/** The file omits `replication.synchronous`, which meant asynchronous replication in 0.5.0. */
const PAIR_SPEC = `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${PAIR} }
spec:
  postgres: { version: 17, parameters: { shared_buffers: 32MB } }
  network: { subnet: 10.0.223.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5471 }
    - { name: pg2, node: { hostname: n2 }, port: 5471 }
`;

const hasFormerDefault = ({ warnings }: ClusterStatus): boolean =>
  warnings.some(({ reason }) => reason === 'AsynchronousByDefault');

describe(`an upgrade from ${PREVIOUS_RELEASE.version}`, function () {
  this.timeout(400_000);
  /** Run in reverse order, even if the setup fails halfway. */
  const cleanups: (() => Promise<unknown>)[] = [];
  let deployment: Deployment;
  let checkout: string;
  let writer: Writer;
  let pairWriter: Writer;
  let bucket: Bucket | null = null;

  const oldPgswarm = async (...args: readonly string[]): Promise<string> => {
    const env = { ...process.env, DOCKER_HOST: await deployment.manager() };
    return run([process.execPath, join(checkout, 'dist/main.js'), ...args], { env });
  };
  const must = async (...args: readonly string[]): Promise<string> =>
    deployment.mustPgswarm(...args);
  const postmasters = async (): Promise<readonly string[]> =>
    Promise.all(
      SERVERS.map((server) =>
        deployment.asSuperuser(CLUSTER, server, 'select pg_postmaster_start_time()'),
      ),
    );
  const endpoints = SERVERS.map((server) => `pgswarm-${CLUSTER}-${server}_rw`);
  const services = [...SERVERS.map((server) => `pgswarm-${CLUSTER}-${server}`), ...endpoints];
  const images = async (): Promise<readonly string[]> => {
    const format = '{{.Spec.TaskTemplate.ContainerSpec.Image}}';
    const text = await deployment.docker(['service', 'inspect', '--format', format, ...services]);
    return text.trim().split('\n');
  };
  const all = (image: string): readonly string[] => services.map(() => image);
  /** Runs `act` and logs the write downtime, which depends too much on machine load to assert. */
  const under = async (what: string, act: () => Promise<unknown>): Promise<void> => {
    const sinceMs = writer.now();
    await act();
    await writer.waitForWrites(20, 60_000);
    const { durationMs } = writer.longestGap(sinceMs);
    console.log(`      ${what}: longest write downtime ${Math.round(durationMs)} ms`);
  };

  const endpointContainers = async (): Promise<readonly string[]> => {
    const containers = await Promise.all(endpoints.map((name) => deployment.containers(name)));
    return containers.flat().map(({ id }) => id);
  };
  /** Retries, because the endpoint may still be restarting. */
  const expectEndpointServes = async (): Promise<void> => {
    const uri = (await must('connect', CLUSTER, '--with-password')).trim();
    const rows = await eventually(() => queryOnce(uri, 'select pg_is_in_recovery() as standby'));
    expect(rows).to.deep.equal([{ standby: false }]);
  };

  /** Starts a bucket and returns the line of the spec that refers to it. */
  async function offSiteSpec(): Promise<string> {
    if (!hasStore()) return '';
    bucket = await openBucket({ address: '0.0.0.0' });
    cleanups.push(() => bucket!.close());
    await deployment.secret(
      SECRET,
      `${BUCKET_KEYS}encryption-key = ${randomBytes(32).toString('base64')}\n`,
    );
    cleanups.push(() => deployment.docker(['secret', 'rm', SECRET]));
    const s3 = {
      bucket: BUCKET,
      endpoint: `http://${deployment.addressForNodes()}:${bucket.port}`,
    };
    return `  archive: ${JSON.stringify({ remote: { secret: SECRET, s3 } })}\n`;
  }

  before(async function () {
    this.timeout(900_000);
    checkout = (await buildRelease()) ?? this.skip();
    deployment = await Deployment.open();
    const features = `  endpoint: { port: 6470 }\n${await offSiteSpec()}`;
    cleanups.push(async () => {
      await must('upgrade', '--image', productImage);
      await deployment.clear();
    });
    await deployRelease(deployment, checkout);
    await oldPgswarm(
      'apply',
      '-f',
      deployment.file('veteran.yaml', SPEC + features),
      '--wait',
      '200',
    );
    if (bucket !== null) {
      await oldPgswarm('backup', CLUSTER);
      await eventually(async () => {
        const status: unknown = JSON.parse(await oldPgswarm('status', CLUSTER, '-o', 'json'));
        expect(status).to.have.nested.property('offSite.backups', 1);
      });
    }
    await eventually(async () =>
      expect(await endpointContainers()).to.have.length(endpoints.length),
    );
    writer = new Writer((await must('connect', CLUSTER, '--with-password', '--direct')).trim());
    await writer.start();
    cleanups.push(() => writer.stop());
    await oldPgswarm('apply', '-f', deployment.file('plain.yaml', PAIR_SPEC), '--wait', '200');
    const pairUri = (await must('connect', PAIR, '--with-password')).trim();
    pairWriter = new Writer(pairUri, { intervalMs: 50 });
    await pairWriter.start();
    cleanups.push(() => pairWriter.stop());
  });

  afterEach(async function () {
    if (this.currentTest?.state !== 'failed') return;
    for (const cluster of [CLUSTER, PAIR]) await deployment.keepLogs(cluster, 'upgrade');
  });

  after(async () => {
    for (const cleanup of cleanups.toReversed()) await cleanup();
  });

  it('restarts no server or endpoint when the operators are upgraded', async () => {
    const before = await postmasters();
    const containers = await endpointContainers();
    await under('operator upgrade', () => must('upgrade', '--image', productImage));
    const status = await deployment.ready(CLUSTER, 'pg1');
    expect(status).to.include({ image: RELEASE_IMAGE, upgrade: productImage });
    expect(await postmasters()).to.deep.equal(before);
    expect(await images()).to.deep.equal(all(RELEASE_IMAGE));
    expect(await endpointContainers()).to.deep.equal(containers);
    await expectEndpointServes();
  });

  it('keeps a pair that omits the durability asynchronous, and warns about it', async () => {
    await deployment.until(PAIR, 'the warning AsynchronousByDefault', hasFormerDefault);
    await pairWriter.waitForWrites(20);
    expect(await deployment.ready(PAIR, 'pg1')).to.include({ synchronous: null });
    expect(await deployment.asSuperuser(PAIR, 'pg1', 'show synchronous_standby_names')).to.equal(
      '',
    );
  });

  it('makes that pair synchronous on request, without a clone', async () => {
    // A clone or a rewind would replace a server's marker with that of the other server.
    const marker = (service: string): string => `/var/lib/pgswarm/data/pgdata/${service}.marker`;
    for (const service of PAIR_SERVICES) {
      await deployment.inside(service, ['install', '-m', '644', '/dev/null', marker(service)]);
    }
    await must('upgrade', PAIR);
    await deployment.ready(PAIR, 'pg1');
    expect(hasFormerDefault(await deployment.untilGuaranteed(PAIR, 'pg2'))).to.equal(false);
    for (const service of PAIR_SERVICES) {
      expect(await deployment.imageOf(service)).to.equal(productImage);
      const markers = await deployment.inside(service, ['sh', '-c', `ls ${marker('*')}`]);
      expect(markers).to.equal(marker(service));
    }
    await pairWriter.waitForWrites(20);
  });

  it('upgrades the servers and endpoints on request', async () => {
    await under('server upgrade', () => must('upgrade', CLUSTER));
    expect(await images()).to.deep.equal(all(productImage));
    await deployment.ready(CLUSTER, 'pg1');
    await expectEndpointServes();
  });

  it('restores from the off-site backup that the earlier release uploaded', async function () {
    if (bucket === null) this.skip();
    await must('drill', CLUSTER, '--remote');
  });

  it('can be rolled back', async () => {
    await under('rollback', async () => {
      await must('upgrade', '--image', RELEASE_IMAGE);
      await oldPgswarm('upgrade', CLUSTER);
    });
    expect(await images()).to.deep.equal(all(RELEASE_IMAGE));
    await deployment.ready(CLUSTER, 'pg1');
    await expectEndpointServes();
    await deployment.ready(PAIR, 'pg1');
    await pairWriter.waitForWrites(20);
  });

  it('loses no acknowledged writes', async () => {
    await writer.stop();
    expect(writer.acknowledged).to.be.above(1000);
    expect(await writer.missingOnPrimary()).to.deep.equal([]);
    await pairWriter.stop();
    expect(await pairWriter.missingOnPrimary()).to.deep.equal([]);
  });
});
