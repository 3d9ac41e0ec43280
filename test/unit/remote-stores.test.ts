/** Encrypted items, their parts, and the secret of an off-site store. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { FolderStore } from '../../src/adapters/remote/folder-store';
import { Remote } from '../../src/adapters/remote/remote';
import { seal, unseal } from '../../src/adapters/remote/sealing';
import { messageOf } from '../../src/core/errors';
import { itemsOf, PART_BYTES } from '../../src/core/remote/parts';
import { parseRemoteSecret } from '../../src/core/remote/secret';

const KEY = randomBytes(32);
const SIGNAL = new AbortController().signal;

async function* chunksOf(bytes: Buffer, length = 700_000): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += length) {
    yield await Promise.resolve(bytes.subarray(at, at + length));
  }
}

async function whole(chunks: AsyncIterable<Buffer>): Promise<Buffer> {
  const all: Buffer[] = [];
  for await (const chunk of chunks) all.push(chunk);
  return Buffer.concat(all);
}

describe('places off site', () => {
  let folder: string;
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'pgswarm-remote-'));
  });
  after(async () => {
    await rm(folder, { recursive: true });
  });

  it('keeps items in encrypted parts, and goes on where it was cut short', async () => {
    const store = new FolderStore(folder);
    const remote = new Remote(store, [KEY]);
    const content = randomBytes(2 * PART_BYTES + 17);
    const copying = { item: 'backups/b1', run: '0123456789abcdef', signal: SIGNAL };
    let sent = 0;
    const sending = (most: number) => async (): Promise<void> => {
      sent += 1;
      if (sent > most) throw new Error('cut short');
      await Promise.resolve();
    };
    const cut = { ...copying, onPart: sending(1) };
    const cutShort = await remote.put('cut/7', chunksOf(content), cut).catch(messageOf);
    expect(cutShort).to.equal('cut short');
    const items = await remote.items('cut/7', SIGNAL);
    expect(items.get('backups/b1')?.whole).to.equal(null);

    sent = 0;
    const again = { ...copying, onPart: sending(9) };
    await remote.put('cut/7', chunksOf(content, 123_457), again, items.get('backups/b1'));
    expect(sent).to.equal(2);
    const after = (await remote.items('cut/7', SIGNAL)).get('backups/b1')!;
    expect(after.whole).to.deep.equal({ run: copying.run, parts: 3 });
    expect(
      (await whole(remote.get('cut/7', 'backups/b1', after, SIGNAL))).equals(content),
    ).to.equal(true);
    expect(await remote.databases('cut', SIGNAL)).to.deep.equal(['7']);

    await remote.remove('cut/7', 'backups/b1', after, SIGNAL);
    expect(await store.list('cut/', SIGNAL)).to.deep.equal([]);
  }).timeout(30_000);
});

describe('a part off site', () => {
  const sealed = seal(KEY, 'orders/1/a', Buffer.from('text'));

  it('is read with any of the keys, and shows nothing of what it holds', () => {
    expect(unseal([randomBytes(32), KEY], 'orders/1/a', sealed).toString()).to.equal('text');
    expect(sealed.includes('text')).to.equal(false);
  });

  it('cannot be read without its key, under another name, or when it was changed', () => {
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
      codeOf(() => unseal([randomBytes(32)], 'orders/1/a', sealed)),
      codeOf(() => unseal([KEY], 'orders/1/b', sealed)),
      codeOf(() => unseal([KEY], 'orders/1/a', changed)),
      codeOf(() => unseal([KEY], 'orders/1/a', Buffer.from('short'))),
    ]).to.deep.equal(['RemoteKeyMissing', 'RemoteDamaged', 'RemoteDamaged', 'RemoteDamaged']);
  });
});

describe('the secret of a copy off site', () => {
  const hex = KEY.toString('hex');

  it('may be written in several ways', () => {
    const ways = [
      `encryption-key = ${hex}\naccess-key-id = AK\nsecret-access-key = a=b/c+\n`,
      `\uFEFF# off site\r\n[default]\r\naws_access_key_id=AK\r\naws_secret_access_key="a=b/c+"\r\nENCRYPTION_KEY: ${KEY.toString('base64')}`,
      `Encryption Key = ${hex.toUpperCase()}\n\nAccess Key ID: AK\nSecret Access Key: a=b/c+`,
    ];
    for (const text of ways) {
      const { encryption, accessKeyId, secretAccessKey } = parseRemoteSecret(text);
      expect(encryption.map((key) => key.equals(KEY))).to.deep.equal([true]);
      expect([accessKeyId, secretAccessKey]).to.deep.equal(['AK', 'a=b/c+']);
    }
  });

  it('is refused without a key of the right length, and its values are not repeated', () => {
    for (const text of ['access-key-id = AK', 'encryption-key = c2hvcnQ=']) {
      expect(() => parseRemoteSecret(text))
        .to.throw(/openssl rand -base64 32/)
        .with.property('message')
        .that.does.not.match(/c2hvcnQ|AK\b/);
    }
  });
});

describe('what is there of items', () => {
  it('is whole when every part up to the last one is', () => {
    const run = '0123456789abcdef';
    const items = itemsOf([
      ...[`wal/x/${run}/000000`, `wal/x/${run}/000001.end`],
      ...[`wal/y/${run}/000001.end`, `wal/z/${run}/000000`, 'a/person’s/notes.txt'],
    ]);
    expect([...items].map(([item, { whole }]) => [item, whole?.parts ?? null])).to.deep.equal([
      ['wal/x', 2],
      ['wal/y', null],
      ['wal/z', null],
    ]);
  });
});
