import { execFileSync } from 'node:child_process';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer, connect } from 'node:tls';
import { once } from 'node:events';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import {
  generateCaCertificate,
  generateKeyAndCertificate,
  hasDeterministicSignatures,
} from '../../../src/adapters/tls/certificates';

const secret = Buffer.from('the key of the cluster');

describe('cluster certificates', () => {
  let place: string;
  beforeEach(() => {
    place = mkdtempSync(join(tmpdir(), 'pgswarm-tls-'));
  });
  afterEach(() => rmSync(place, { recursive: true }));

  const make = async (
    folder: string,
    ...names: readonly string[]
  ): ReturnType<typeof generateKeyAndCertificate> =>
    await generateKeyAndCertificate({
      cluster: 'orders',
      secret,
      directory: join(place, folder),
      names,
    });

  it("cover the server's names and addresses, with a key that only the owner can read", async () => {
    const { certificate, key } = await make('a', 'pg1', 'n1.example.com', '192.0.2.1');
    const leaf = new X509Certificate(readFileSync(certificate));
    expect(leaf.checkHost('n1.example.com')).to.equal('n1.example.com');
    expect(leaf.checkIP('192.0.2.1')).to.equal('192.0.2.1');
    expect(leaf.checkHost('n2.example.com')).to.equal(undefined);
    expect(statSync(key).mode & 0o777).to.equal(0o600);
  });

  it('match the key for a server that starts during a renewal', async () => {
    const before = new X509Certificate(readFileSync((await make('a', 'pg1')).certificate));
    const { certificate, key } = await make('a', 'pg1', 'n1');
    const after = new X509Certificate(readFileSync(certificate));
    const privateKey = createPrivateKey(readFileSync(key));
    expect(after.checkHost('n1')).to.equal('n1');
    expect(after.checkPrivateKey(privateKey)).to.equal(true);
    expect(before.checkPrivateKey(privateKey)).to.equal(true);
  });

  it('are valid for a client whose clock is slow', async () => {
    const { certificate, authority } = await make('a', 'pg1');
    const ageInHours = (file: string): number =>
      (Date.now() - Date.parse(new X509Certificate(readFileSync(file)).validFrom)) / 3_600_000;
    expect(ageInHours(certificate)).to.be.within(24, 25);
    expect(ageInHours(authority)).to.be.above(24);
  });

  it('have the same CA certificate every time, except for the signature of an old OpenSSL', async () => {
    const isExact = hasDeterministicSignatures(execFileSync('openssl', ['version']).toString());
    const describe = async (folder: string): Promise<unknown> => {
      const { authority } = await make(folder, 'pg1');
      const { raw, serialNumber, validFrom, validTo } = new X509Certificate(
        readFileSync(authority),
      );
      return isExact ? raw : [serialNumber, validFrom, validTo];
    };
    expect(await describe('a')).to.deep.equal(await describe('b'));
  });

  it('can be verified with a CA certificate generated anywhere in the cluster', async () => {
    const { certificate, key } = await make('a', 'pg1', 'localhost');
    await make('b', 'pg2');
    const ca = await generateCaCertificate({
      cluster: 'orders',
      secret,
      directory: join(place, 'c'),
    });
    const server = createServer({ key: readFileSync(key), cert: readFileSync(certificate) });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const socket = connect({ port, host: '127.0.0.1', servername: 'localhost', ca });
    await once(socket, 'secureConnect');
    expect(socket.authorized).to.equal(true);
    socket.destroy();
    server.close();
    const other = await generateCaCertificate({
      cluster: 'orders',
      secret: Buffer.from('another'),
      directory: join(place, 'd'),
    });
    const leaf = new X509Certificate(readFileSync(certificate));
    expect(leaf.verify(new X509Certificate(ca).publicKey)).to.equal(true);
    expect(leaf.verify(new X509Certificate(other).publicKey)).to.equal(false);
  });
});
