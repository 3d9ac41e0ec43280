import { generateKeyPairSync, verify } from 'node:crypto';
import { expect } from 'chai';
import { utils, type ParsedKey } from 'ssh2';
import { PrivateKeyAgent } from '../../../src/adapters/stores/sftp-key';
import { failureOf } from '../../support/failure';

describe('an SFTP key in PKCS #8 format', () => {
  for (const [name, hash, generate] of [
    ['RSA', 'sha1', () => generateKeyPairSync('rsa', { modulusLength: 1024 })],
    ['ECDSA', 'sha384', () => generateKeyPairSync('ec', { namedCurve: 'P-384' })],
    ['Ed25519', null, () => generateKeyPairSync('ed25519')],
  ] as const) {
    it(`signs for the public key that it offers: ${name}`, async () => {
      const encryption = name === 'ECDSA' ? { cipher: 'aes-128-cbc', passphrase: 'a phrase' } : {};
      const text = generate().privateKey.export({ format: 'pem', type: 'pkcs8', ...encryption });
      const agent = new PrivateKeyAgent(text.toString(), encryption.passphrase);
      const { type, publicKey } = await agent.decrypt();
      const data = Buffer.from('login');
      const signature = await new Promise<Buffer | undefined>((resolve) => {
        agent.sign('', data, (_, result) => resolve(result));
      });
      const offered = (utils.parseKey(`${type} ${publicKey}`) as ParsedKey).getPublicPEM();
      expect(verify(hash, data, offered, signature!)).to.be.true;
      if (name !== 'ECDSA') return;
      const failure = await failureOf(new PrivateKeyAgent(text.toString()).decrypt());
      expect(failure.code).to.equal('RemoteSecretUnusable');
    });
  }
});
