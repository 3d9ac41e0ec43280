/** Tests off-site uploads from a real Swarm, and recovery after the loss of all volumes. */
import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import {
  BUCKET,
  BUCKET_KEYS,
  hasStore,
  needsBucket,
  openBucket,
  type Bucket,
} from '../support/bucket';
import { Deployment } from './deployment';

const CLUSTER = 'far';
const SECRET = 'far-off-site';
const ROWS = 'select array_agg(n order by n) from numbers';

describe('off-site copies on a real Swarm', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let bucket: Bucket;

  const file = (name: string, primary: string, bootstrap = ''): string =>
    deployment.directFile(
      `${name}.yaml`,
      `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${name} }
spec:
  postgres: { version: 17 }
  primary: ${primary}
  servers:
    - { name: pg1, node: { hostname: n1 }, port: 5453 }
    - { name: pg2, node: { hostname: n2 }, port: 5453 }
  archive:
    remote:
      secret: ${SECRET}
      s3: { bucket: ${BUCKET}, endpoint: 'http://${deployment.addressForNodes()}:${bucket.port}' }
${bootstrap}`,
    );
  const apply = async (...args: Parameters<typeof file>): Promise<void> => {
    await deployment.mustPgswarm('apply', '-f', file(...args), '--wait=180');
  };
  /** Waits until the status claims that all commits so far can be restored. */
  const copied = async (by: string): Promise<void> => {
    const now = new Date().toISOString();
    await deployment.until(
      CLUSTER,
      `restorable up to ${now}, uploaded by ${by}`,
      ({ offSite }) => offSite?.server === by && (offSite.restorableUntil ?? '') >= now,
    );
  };

  before(async function () {
    this.timeout(900_000);
    needsBucket(this);
    deployment = await Deployment.open();
    bucket = await openBucket({ address: '0.0.0.0' });
    const key = randomBytes(32).toString('base64');
    await deployment.secret(SECRET, `${BUCKET_KEYS}encryption-key = ${key}\n`);
    await apply(CLUSTER, 'pg1');
    await deployment.sql(CLUSTER, 'create table numbers as select 1 as n');
  });

  afterEach(async function () {
    if (this.currentTest?.state === 'failed') await deployment.keepLogs(CLUSTER, 'off-site');
  });

  after(async () => {
    if (!hasStore()) return;
    await deployment.clear();
    await deployment.docker(['secret', 'rm', SECRET]);
    await bucket.close();
  });

  it('are uploaded by the current standby', async () => {
    await deployment.sql(CLUSTER, 'insert into numbers values (2)');
    await copied('pg2');
    expect(await deployment.mustPgswarm('status', CLUSTER)).to.match(
      /off-site: restorable up to \S+Z \(1 backup, .*uploader pg2\)/,
    );
    expect(await deployment.mustPgswarm('drill', CLUSTER, '--remote')).to.match(
      /Off-site restore drill passed: restored on pg2/,
    );
    await apply(CLUSTER, 'pg2');
    await deployment.ready(CLUSTER, 'pg2');
    await deployment.sql(CLUSTER, 'insert into numbers values (3)');
    await copied('pg1');
  });

  it('restore all data after the cluster and its volumes are deleted', async () => {
    await deployment.mustPgswarm('delete', CLUSTER, '--volumes', '--yes');
    const restore = `{ remote: true, from: ${CLUSTER}, target: { latest: true } }`;
    await apply('back', 'pg1', `  bootstrap: { restore: ${restore} }\n`);
    expect(await deployment.sql('back', ROWS)).to.equal('{1,2,3}');
  });
});
