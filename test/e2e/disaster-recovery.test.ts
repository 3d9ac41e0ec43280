/**
 * Follows docs/manual/disaster-recovery.md, and compares rows and logins after each procedure. The
 * tests destroy the Swarm, so they run only in `npm run test:all`.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { productImage } from '../lab/images';
import { apiPort } from '../lab/nodes';
import { attempt, run } from '../lab/shell';
import {
  BUCKET,
  BUCKET_KEYS,
  hasStore,
  needsBucket,
  openBucket,
  type Bucket,
} from '../support/bucket';
import { eventually } from '../support/eventually';
import { Deployment } from './deployment';

const CLUSTER = 'orders';
const SECRET = 'orders-off-site';

describe('disaster recovery', function () {
  this.timeout(600_000);
  let deployment: Deployment;
  let bucket: Bucket;
  let folder: string;
  let uri: string;
  let caFile: string;
  let rows = 0;

  const pgswarm = async (line: string): Promise<string> =>
    (await deployment.mustPgswarm(...line.split(' '))).trim();
  const recoveryFile = (): string =>
    `${folder}/site.recovery --passphrase-file ${folder}/passphrase`;
  const psql = (sql: string): readonly string[] => ['psql', uri, '-qAtc', sql];

  const clusterFile = (primary: string, prefix: string): string =>
    deployment.directFile(
      'orders.yaml',
      `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${CLUSTER} }
spec:
  postgres: { version: 17 }
  replication: { synchronous: { number: 1, durability: preferred } }
  primary: ${primary}
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5456 }
    - { name: pg2, node: { hostname: n2 }, port: 5456 }
  archive:
    remote:
      secret: ${SECRET}
      s3:
        bucket: ${BUCKET}
        prefix: ${prefix}
        endpoint: 'http://${deployment.addressForNodes()}:${bucket.port}'
`,
    );

  /** Checks that the application can log in, finds all of its rows, and can add one. */
  async function checkApplication(): Promise<void> {
    await eventually(async () => {
      expect((await run(psql('select count(*) from marks'))).trim()).to.equal(String(rows));
    });
    await run(psql('insert into marks default values'));
    rows += 1;
  }

  /** Checks that a client can verify the server with the CA certificate from before the disaster. */
  async function checkOriginalCa(): Promise<void> {
    const verifying = `${uri}&sslmode=verify-ca&sslrootcert=${caFile}`;
    const query = 'select ssl from pg_stat_ssl where pid = pg_backend_pid()';
    expect((await run(['psql', verifying, '-qAtc', query])).trim()).to.equal('t');
  }

  async function waitForUpload(): Promise<void> {
    const now = new Date().toISOString();
    await deployment.until(
      CLUSTER,
      'a current off-site copy',
      ({ offSite }) => (offSite?.restorableUntil ?? '') >= now,
    );
  }

  async function onNodes(nodes: readonly string[], script: string): Promise<void> {
    await Promise.all(
      nodes.map((node) =>
        eventually(async () => {
          const { code, stderr } = await deployment.lab.exec(node, ['sh', '-c', script]);
          expect(code, stderr).to.equal(0);
        }),
      ),
    );
  }

  async function restartDocker(node: string): Promise<void> {
    await deployment.lab.kill(node);
    await deployment.lab.start(node);
  }

  async function leaveSwarm(nodes = deployment.lab.nodes()): Promise<void> {
    await onNodes(
      nodes,
      'docker swarm leave --force; docker info | grep -q "Swarm: inactive" && docker ps -aq | xargs -r docker rm -f',
    );
    await Promise.all(nodes.map(restartDocker));
  }

  async function replaceSwarm(volumes: 'kept' | 'lost'): Promise<void> {
    await leaveSwarm();
    if (volumes === 'lost') {
      await onNodes(deployment.lab.nodes(), 'docker volume ls -q | xargs -r docker volume rm');
    }
    await deployment.lab.up({ image: 'none' });
  }

  async function exportRecoveryFile(): Promise<void> {
    await pgswarm(
      `recovery-file export ${recoveryFile()} --include-secret ${SECRET}=${folder}/off-site.conf --allow-insecure-connection`,
    );
  }

  async function recover(extractOptions = ''): Promise<void> {
    await pgswarm(`install --recovery-file ${recoveryFile()} --allow-insecure-connection`);
    rmSync(join(folder, 'clusters'), { recursive: true, force: true });
    await pgswarm(
      `recovery-file extract ${recoveryFile()} --to ${folder}/clusters${extractOptions}`,
    );
    await pgswarm(`apply -f ${folder}/clusters/orders.yaml --wait=240`);
  }

  before(async function () {
    needsBucket(this);
    deployment = await Deployment.open();
    bucket = await openBucket({ address: '0.0.0.0' });
    const keys = `${BUCKET_KEYS}encryption-key = ${randomBytes(32).toString('base64')}\n`;
    folder = dirname(deployment.file('off-site.conf', keys));
    deployment.file('passphrase', randomBytes(16).toString('hex'));
    await deployment.secret(SECRET, keys);
    await pgswarm(`apply -f ${clusterFile('pg1', 'first')} --wait=180`);
    uri = await pgswarm('connect orders --with-password');
    caFile = deployment.file('ca.pem', await pgswarm('connect orders --ca'));
    await run(psql('create table marks (id serial)'));
    await pgswarm('backup orders');
    await exportRecoveryFile();
    await checkApplication();
  });

  afterEach(async function () {
    if (this.currentTest?.state === 'failed') {
      await deployment.keepLogs(CLUSTER, 'disaster-recovery');
    }
  });

  after(async () => {
    if (!hasStore()) return;
    await bucket.close();
    await Promise.all(deployment.lab.nodes().map((node) => deployment.lab.start(node)));
    await replaceSwarm('lost');
  });

  it('promotes the surviving standby after the loss of quorum and the primary', async () => {
    const { lab } = deployment;
    await pgswarm(`apply -f ${clusterFile('pg2', 'first')} --wait=180`);
    await deployment.ready(CLUSTER, 'pg2');
    await checkApplication();
    await Promise.all([lab.kill('n2'), lab.kill('n3')]);
    // A Swarm leader answers for some seconds after it has lost its quorum.
    await onNodes(['n1'], '! docker node ls');
    const env = { ...process.env, DOCKER_HOST: `tcp://${lab.address('n1')}:${apiPort}` };
    const status = await attempt([process.execPath, 'dist/main.js', 'status', CLUSTER], { env });
    expect(status.code).to.equal(1);
    expect(status.stdout).to.match(/^pgswarm-orders-pg1 +standby/m);
    await onNodes(
      ['n1'],
      `docker swarm init --force-new-cluster --advertise-addr ${lab.address('n1')}`,
    );
    await restartDocker('n1');
    await onNodes(['n1'], 'docker node rm --force n2 n3');
    await deployment.until(CLUSTER, 'a failover to pg1', ({ primary }) => primary === 'pg1');
    await checkApplication();
    await Promise.all([lab.start('n2'), lab.start('n3')]);
    await leaveSwarm(['n2', 'n3']);
    await lab.up({ image: 'none' });
    await pgswarm(`apply -f ${clusterFile('pg1', 'first')} --wait=180`);
    await checkApplication();
  });

  it('keeps rows, passwords and the CA after the loss of the Swarm', async () => {
    await replaceSwarm('kept');
    await recover();
    await checkApplication();
    expect(await pgswarm('connect orders --with-password')).to.equal(uri);
    await checkOriginalCa();
  });

  it('keeps rows, passwords and the CA after the loss of the site', async () => {
    await waitForUpload();
    await replaceSwarm('lost');
    await recover(' --site-is-lost');
    await checkApplication();
    await checkOriginalCa();
    await waitForUpload();
  });

  it('keeps rows and both passwords after the loss of the Swarm during a root key rotation', async () => {
    await pgswarm('root-key --rotate --wait=240');
    const rotated = await pgswarm('connect orders --with-password');
    rmSync(join(folder, 'site.recovery'));
    await exportRecoveryFile();
    await replaceSwarm('kept');
    await recover();
    await checkApplication();
    expect(await pgswarm('connect orders --with-password')).to.equal(rotated);
    uri = rotated;
    await pgswarm('password orders app --finish');
    await checkApplication();
  });

  it('keeps rows and passwords after the loss of the root key, until they are rotated', async () => {
    await replaceSwarm('kept');
    await pgswarm(`install --image ${productImage}`);
    await deployment.secret(SECRET, readFileSync(join(folder, 'off-site.conf'), 'utf8'));
    await pgswarm(`apply -f ${clusterFile('pg1', 'second')} --wait=240`);
    await checkApplication();
    const oldLogin = psql('select 1');
    await pgswarm('password orders app --rotate');
    uri = await pgswarm('connect orders --with-password');
    await pgswarm('password orders app --finish');
    await checkApplication();
    expect((await attempt(oldLogin)).stderr).to.match(
      /password authentication failed|not permitted to log in/,
    );
  });
});
