/** Tests key rotation and user-supplied passwords and certificates on a real Swarm. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { errorMessage } from '../../src/core/base/errors';
import { eventually } from '../support/eventually';
import { queryOnce, whileClientsWrite } from './clients-writing';
import { Deployment } from './deployment';

const CLUSTER = 'orders';
const PAIR = readFileSync(join(__dirname, '../../examples/pair.yaml'), 'utf8');
const ENDPOINT = '  endpoint: { pooling: transaction }\n';

describe('the credentials of a cluster', function () {
  this.timeout(400_000);
  let deployment: Deployment;
  let uri: string;

  const apply = async (more: string): Promise<void> => {
    const file = deployment.directFile('c.yaml', PAIR + more);
    await deployment.mustPgswarm('apply', '-f', file, '--wait=120');
  };

  before(async function () {
    this.timeout(900_000);
    deployment = await Deployment.open();
    await apply(ENDPOINT);
    await deployment.ready(CLUSTER, 'pg1');
    uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'credentials');
  });

  after(async () => {
    await deployment.clear();
  });

  it('survive a root key rotation under write load, which revokes the old passwords', async () => {
    const writers = { cluster: CLUSTER, uri, table: 'rekeyed', count: 8 };
    const before = { uri, ca: await deployment.mustPgswarm('connect', CLUSTER, '--ca') };
    const rotating = await whileClientsWrite(deployment, writers, async () => {
      await deployment.mustPgswarm('root-key', '--rotate', '--wait=240');
    });
    expect(rotating.flatMap(({ errors }) => errors)).to.deep.equal([]);
    uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
    const ca = await deployment.mustPgswarm('connect', CLUSTER, '--ca');
    expect(uri).not.to.equal(before.uri);
    const query = 'select count(*)::int as rows from rekeyed';
    const rows = await queryOnce(before.uri, query, before.ca);
    expect(await queryOnce(uri, query, ca)).to.deep.equal(rows);

    await deployment.mustPgswarm('root-key', '--finish', '--wait=240');
    const secrets = async (): Promise<readonly string[]> =>
      (await deployment.docker(['secret', 'ls', '--format', '{{.Name}}'])).trim().split('\n');
    await eventually(async () => {
      const names = (await secrets())
        .filter((name) => name.startsWith('pgswarm'))
        .map((name) => name.replace(/\.[0-9a-f]{8}$/, ''));
      expect(names.toSorted()).to.deep.equal([
        ...['control', 'endpoint', 'owner', 'replication'].map((each) => `pgswarm.orders.${each}`),
        'pgswarm.root-key',
      ]);
    });
    await deployment.ready(CLUSTER, 'pg1');
    expect(await queryOnce(uri, query, ca)).to.deep.equal(rows);
    expect(await refusalOf(before.uri, query, ca)).to.match(/authentication failed/);
    const last = (await deployment.mustPgswarm('connect', CLUSTER, '--ca')).trim();
    expect(last.match(/BEGIN/g)).to.have.length(1);
    expect(await queryOnce(uri, query, last)).to.deep.equal(rows);
  });

  it('can come from user-supplied secrets, even for an endpoint on a separate node', async () => {
    const address = deployment.lab.address('n3');
    const { pem, authority } = ownCertificate(address);
    await deployment.secret('orders-certificate', pem);
    await deployment.secret('orders-web', 'it’s mine\n');
    await apply(`  endpoint: { pooling: transaction, nodes: [n3] }
  tls: { mode: required, secret: orders-certificate }
  roles: [{ name: web, passwordSecret: orders-web }]
`);
    await deployment.ready(CLUSTER, 'pg1');
    const own = `postgresql://web:${encodeURIComponent('it’s mine')}@${address}:6432/app`;
    const query = 'select current_user as me';
    await eventually(async () => {
      expect(await queryOnce(own, query, authority)).to.deep.equal([{ me: 'web' }]);
    });
    expect(await refusalOf(own, query)).to.match(/SSL required/);
  });
});

/** Returns the error message of a query, or null if it succeeds. */
const refusalOf = async (...question: Parameters<typeof queryOnce>): Promise<string | null> =>
  await queryOnce(...question).then(() => null, errorMessage);

interface OwnCertificate {
  /** The certificate and key in one file, as `tls.secret` requires. */
  readonly pem: string;
  readonly authority: string;
}

function ownCertificate(address: string): OwnCertificate {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-certificate-'));
  const [key, certificate] = [join(folder, 'key'), join(folder, 'certificate')];
  try {
    execFileSync(
      'openssl',
      [
        ...['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'],
        ...['-subj', '/CN=orders', '-addext', `subjectAltName=IP:${address}`],
        ...['-keyout', key, '-out', certificate, '-days', '90'],
      ],
      { stdio: 'ignore' },
    );
    const authority = readFileSync(certificate, 'utf8');
    return { pem: authority + readFileSync(key, 'utf8'), authority };
  } finally {
    rmSync(folder, { recursive: true });
  }
}
