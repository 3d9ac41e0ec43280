/** Encrypted items, their parts, and the secret of an off-site store. */
import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import { encryptPart, decryptPart } from '../../../src/adapters/stores/encryption';
import { parsePartName } from '../../../src/core/backups/off-site/parts';
import { parseOffSiteSecret } from '../../../src/core/backups/off-site/secret';
import { RemoteFileCollector } from '../../../src/core/backups/off-site/item-collector';

const KEY = randomBytes(32);

describe('an encrypted off-site part', () => {
  const sealed = encryptPart(KEY, 'orders/1/a', Buffer.from('text'));

  it('is decrypted with the matching key and contains no plaintext', () => {
    expect(decryptPart([randomBytes(32), KEY], 'orders/1/a', sealed).toString()).to.equal('text');
    expect(sealed.includes('text')).to.equal(false);
  });

  it('cannot be decrypted without its key, or after renaming or modification', () => {
    const codeOf = (work: () => unknown): string => {
      try {
        work();
        return 'read';
      } catch (error) {
        return (error as { code: string }).code;
      }
    };
    const changed = Buffer.from(sealed);
    changed[changed.length - 20]! ^= 1;
    expect([
      codeOf(() => decryptPart([randomBytes(32)], 'orders/1/a', sealed)),
      codeOf(() => decryptPart([KEY], 'orders/1/b', sealed)),
      codeOf(() => decryptPart([KEY], 'orders/1/a', changed)),
      codeOf(() => decryptPart([KEY], 'orders/1/a', Buffer.from('short'))),
    ]).to.deep.equal(['RemoteKeyMissing', 'RemoteDamaged', 'RemoteDamaged', 'RemoteDamaged']);
  });
});

describe('the off-site secret', () => {
  const hex = KEY.toString('hex');

  it('may be written in several ways', () => {
    const ways = [
      `encryption-key = ${hex}\naccess-key-id = AK\nsecret-access-key = a=b/c+\n`,
      `# off site\r\n[default]\r\naws_access_key_id=AK\r\naws_secret_access_key="a=b/c+"\r\nENCRYPTION_KEY: ${KEY.toString('base64')}`,
      `encryption-key = ${hex} # 2026\naccess-key-id = AK # prod\nsecret-access-key = "a=b/c+" ; old`,
      `encryption-key = ${KEY.toString('base64')} # 2026\nexport AWS_ACCESS_KEY_ID=AK\nexport AWS_SECRET_ACCESS_KEY='a=b/c+'\nregion = eu\naws_account_id = 1`,
      `Encryption Key = ${hex.toUpperCase()}\n\nAccess Key ID: AK\nSecret Access Key: a=b/c+`,
    ];
    for (const text of ways) {
      const { encryption, accessKeyId, secretAccessKey } = parseOffSiteSecret(text);
      expect(encryption.map((key) => key.equals(KEY))).to.deep.equal([true]);
      expect([accessKeyId, secretAccessKey]).to.deep.equal(['AK', 'a=b/c+']);
    }
  });

  it('keeps a number sign in a password and in an encryption key', () => {
    const phrase = `${'a'.repeat(40)} # bcA`;
    const { encryption, password } = parseOffSiteSecret(
      `encryption-key = ${phrase}\npassword = a #b`,
    );
    expect([encryption, password]).to.deep.equal([[Buffer.from(phrase, 'base64')], 'a #b']);
  });

  it('is rejected with a misspelled name or several profiles', () => {
    const parse = (lines: string) => () => parseOffSiteSecret(`encryption-key = ${hex}\n${lines}`);
    expect(parse(`encrytion-key = ${hex}`)).to.throw(
      'line 2 has an unknown name (did you mean `encryption-key`?)',
    );
    expect(parse('[a]\naws_access_key_id = A\n[b]\naws_access_key_id = B')).to.throw(
      'several values for `access-key-id`',
    );
  });

  it('is rejected without a valid key, and the error reveals no values', () => {
    for (const text of ['access-key-id = AK', 'encryption-key = c2hvcnQ=']) {
      expect(() => parseOffSiteSecret(text))
        .to.throw(/openssl rand -base64 32/)
        .with.property('message')
        .that.does.not.match(/c2hvcnQ|AK\b/);
    }
  });
});

describe('a stored item', () => {
  it('is complete if its final part and all earlier parts exist', () => {
    const run = '0123456789abcdef';
    const collector = new RemoteFileCollector();
    const names = [
      ...[`wal/x/${run}/000000`, `wal/x/${run}/000001.end`],
      ...[`wal/y/${run}/000001.end`, `wal/z/${run}/000000`, 'a/person’s/notes.txt'],
    ];
    for (const part of names.flatMap((name) => parsePartName(name) ?? [])) collector.add(part);
    const items = collector.finish();
    expect(
      [...items].map(([item, { completeUpload }]) => [item, completeUpload?.parts ?? null]),
    ).to.deep.equal([
      ['wal/x', 2],
      ['wal/y', null],
      ['wal/z', null],
    ]);
  });
});
