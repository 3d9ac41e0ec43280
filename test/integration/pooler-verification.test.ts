/** Real PgBouncer verifies the certificate of a real PostgreSQL server. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from 'pg';
import { generateKeyAndCertificate, type TlsFiles } from '../../src/adapters/tls/certificates';
import { loadCustomCertificate } from '../../src/adapters/tls/custom-certificate';
import { findTrustAnchor } from '../../src/adapters/tls/trust-anchor';
import { eventually } from '../support/eventually';
import { signal, until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';
import { ALLOW_ALL, ProxiedServer, PROXY_ADDRESS } from './support/proxied-server';
import { startPooler, type TestPooler } from './support/test-pooler';

const errorOf = async (work: Promise<unknown>): Promise<unknown> =>
  await work.then(() => null, String);

describe("PgBouncer's verification of a server", () => {
  let postgres: ProxiedServer | undefined;
  let pooler: TestPooler | undefined;
  const newDirectory = (): string => mkdtempSync(join(postgres!.server.directory, 'tls-'));

  const generate = async (): Promise<TlsFiles> =>
    await generateKeyAndCertificate({
      ...{ cluster: 'orders', secret: randomBytes(32), names: ['pg1'] },
      directory: newDirectory(),
    });

  /** Issues `leaf` through `root` and `issuer`, and loads the named certificates as `tls.secret`. */
  async function createSecret(chain: readonly string[], usage = 'serverAuth'): Promise<TlsFiles> {
    const cwd = newDirectory();
    const issue = (name: string, extra: string): unknown =>
      execFileSync(
        'openssl',
        `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name} -keyout ${name}.key -out ${name} ${extra}`.split(
          ' ',
        ),
        { cwd, stdio: 'pipe' },
      );
    issue('root', '-days 9');
    issue('issuer', '-CA root -CAkey root.key');
    issue('leaf', `-CA issuer -CAkey issuer.key -addext extendedKeyUsage=${usage}`);
    const parts = [...chain, `${chain[0]!}.key`].map((name) =>
      readFileSync(join(cwd, name), 'utf8'),
    );
    writeFileSync(join(cwd, 'secret'), parts.join(''));
    return (await loadCustomCertificate(join(cwd, 'secret'), cwd))!;
  }

  /** Makes the server present one certificate, and the endpoint expect another. */
  async function route(presented: TlsFiles, expected: TlsFiles | null): Promise<void> {
    writeFileSync(postgres!.tls.certificate, readFileSync(presented.certificate));
    writeFileSync(postgres!.tls.key, readFileSync(presented.key));
    const report = await postgres!.configure([ALLOW_ALL], 'session');
    // The test endpoint looks up passwords as `postgres`, which the generated rules reject.
    const { server: bare } = postgres!;
    writeFileSync(
      join(bare.directory, 'pg_hba.conf'),
      'local all all trust\nhost all all all trust\n',
    );
    const loadedAt = bare.sql('select pg_conf_load_time()');
    signal(bare.postmasterPid, 'SIGHUP');
    await until(() => bare.sql('select pg_conf_load_time()') !== loadedAt);
    const server = randomBytes(4).toString('hex');
    const authority = expected === null ? {} : { authority: (await findTrustAnchor(expected)).pem };
    await pooler!.send({
      route: { kind: 'open', to: [{ ...report, server, address: PROXY_ADDRESS, ...authority }] },
    });
    await eventually(async () => expect((await pooler!.send()).servers).to.deep.equal([server]));
  }

  /** Each session gets a new server connection, because it ends within a transaction. */
  async function isEncrypted(): Promise<boolean | undefined> {
    const login = { user: 'web', password: 'secret', database: 'postgres' };
    const client = new Client({
      host: '127.0.0.1',
      port: pooler!.port,
      query_timeout: 2000,
      connectionTimeoutMillis: 2000,
      ...login,
    });
    client.on('error', () => undefined);
    try {
      await client.connect();
      await client.query('begin');
      const sql = 'select ssl from pg_stat_ssl where pid = pg_backend_pid()';
      return (await client.query<{ ssl: boolean }>(sql)).rows[0]?.ssl;
    } finally {
      client.connection.stream.destroy();
    }
  }

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null || !existsSync('/usr/sbin/pgbouncer')) {
      this.skip();
    }
    postgres = await ProxiedServer.start(binDirectory, 'pg1');
    postgres.server.sql("create user web password 'secret'");
    pooler = await startPooler(postgres.tls);
  });

  after(async () => {
    await pooler?.remove();
    await postgres?.remove();
  });

  it("follows the rotation of the cluster's key and of a user's certificate", async () => {
    for (const files of [
      await generate(),
      await generate(),
      await createSecret(['leaf', 'issuer']),
      await createSecret(['leaf', 'issuer', 'root']),
      await createSecret(['root']),
    ]) {
      await route(files, files);
      expect(await isEncrypted()).to.equal(true);
    }
  });

  it('connects to a server that names no authority', async () => {
    await route(await generate(), null);
    expect(await isEncrypted()).to.equal(true);
  });

  it('does not connect to a server with a certificate from another authority', async () => {
    await route(await generate(), await generate());
    expect(String(await errorOf(isEncrypted()))).to.match(/timeout|server login|certificate/);
  });

  it('is not requested for a certificate that would fail it', async () => {
    const incomplete = await createSecret(['leaf']);
    expect(String(await errorOf(findTrustAnchor(incomplete)))).to.include("issuer's certificate");
    const unsuitable = await createSecret(['leaf', 'issuer'], 'clientAuth');
    expect(String(await errorOf(findTrustAnchor(unsuitable)))).to.include('purpose');
  });
});
