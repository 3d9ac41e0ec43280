import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadCustomCertificate } from '../../../src/adapters/tls/custom-certificate';
import { failureOf } from '../../support/failure';

describe('a user-supplied certificate', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-own-'));
  const secret = join(folder, 'secret');
  const make = (name: string, days: string): { readonly key: string; readonly chain: string } => {
    const [key, chain] = [join(folder, `${name}.key`), join(folder, `${name}.crt`)];
    const subject = ['-subj', `/CN=${name}`, '-days', days, '-keyout', key, '-out', chain];
    execFileSync('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', ...subject], {
      stdio: 'ignore',
    });
    return { key: readFileSync(key, 'utf8'), chain: readFileSync(chain, 'utf8') };
  };
  let one: ReturnType<typeof make>;
  let other: ReturnType<typeof make>;
  before(() => {
    one = make('one', '10');
    other = make('other', '10');
  });
  after(() => rmSync(folder, { recursive: true }));

  const use = async (text: string) => {
    writeFileSync(secret, text);
    return await loadCustomCertificate(secret, join(folder, 'tls'));
  };

  it('is split into chain and key regardless of order and line endings', async () => {
    for (const text of [
      one.chain + other.chain + one.key,
      `my certificate\r\n${(one.key + one.chain + other.chain).replaceAll('\n', '\r\n')}`,
    ]) {
      const files = (await use(text))!;
      expect(readFileSync(files.certificate, 'utf8')).to.equal(one.chain + other.chain);
      expect(readFileSync(files.key, 'utf8')).to.equal(one.key);
      expect(statSync(files.key).mode & 0o777).to.equal(0o600);
    }
  });

  it('has the earliest expiry date in its chain', async () => {
    const daysLeft = async (text: string): Promise<number> =>
      Math.round((Date.parse((await use(text))!.expiresAt) - Date.now()) / 86_400_000);
    expect(await daysLeft(one.chain + one.key)).to.equal(10);
    expect(await daysLeft(one.chain + make('issuer', '3').chain + one.key)).to.equal(3);
  });

  it('is null if the secret does not exist', async () => {
    expect(await loadCustomCertificate(join(folder, 'nothing'), folder)).to.equal(null);
  });

  it('is rejected with a specific error if invalid', async () => {
    const cases = [
      ['', /no certificate/],
      [one.chain, /no private key/],
      [other.chain + one.key, /does not match the private key/],
      [one.chain.replace(/M/g, '!') + one.key, /could not use the certificate/],
    ] as const;
    for (const [text, message] of cases) {
      expect((await failureOf(use(text))).message).to.match(message);
    }
  });
});
