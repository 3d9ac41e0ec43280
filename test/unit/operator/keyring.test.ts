import { expect } from 'chai';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodeControlKey, deriveSecrets } from '../../../src/adapters/keys';
import { Keyring } from '../../../src/operator/keyring';
import { type Store } from '../../../src/core/model/ports';

describe('the keyring', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-keyring-'));
  const file = join(folder, 'root-key');
  writeFileSync(file, '01'.repeat(32));
  after(() => rmSync(folder, { recursive: true }));

  let nowMs: number;
  let reads: string[];
  let read: (name: string) => Promise<unknown>;
  let keyring: Keyring;

  beforeEach(() => {
    nowMs = 0;
    reads = [];
    read = (name) =>
      Promise.resolve(name === 'pgswarm.orders.state' ? { value: { uid: 'u' } } : null);
    const store = {
      read: (name: string) => {
        reads.push(name);
        return read(name);
      },
    } as unknown as Store;
    const clock = { monotonicMs: () => nowMs, now: () => new Date(0) };
    keyring = new Keyring({ store, clock }, { present: file, next: join(folder, 'next') });
  });

  const ordersKey = decodeControlKey(deriveSecrets(Buffer.alloc(32, 1), 'orders', 'u'));

  it("finds a cluster's key and caches its uid briefly", async () => {
    expect(await keyring.controlKeys('orders', null)).to.deep.equal([ordersKey]);
    expect(await keyring.controlKeys('orders', null)).to.deep.equal([ordersKey]);
    expect(reads).to.have.length(1);
  });

  it('loads the key of a recreated cluster after a handshake has asked for it', async () => {
    await keyring.controlKeys('orders', null);
    nowMs = 10_000;
    read = () => Promise.resolve({ value: { uid: 'v' } });
    keyring.knownControlKeys('orders', null);
    await new Promise(setImmediate);
    const recreated = decodeControlKey(deriveSecrets(Buffer.alloc(32, 1), 'orders', 'v'));
    expect(keyring.knownControlKeys('orders', null)).to.deep.equal([recreated]);
  });

  it('keeps the key during a store outage and evicts a deleted cluster', async () => {
    await keyring.controlKeys('orders', null);
    nowMs = 10_000;
    read = () => Promise.reject(new Error('no Raft leader'));
    expect(await keyring.controlKeys('orders', null)).to.deep.equal([ordersKey]);
    nowMs = 20_000;
    read = () => Promise.resolve(null);
    expect(await keyring.controlKeys('orders', null)).to.equal(null);
  });

  it('skips invalid cluster names and limits lookups of unknown names', async () => {
    for (const name of ['', '*', 'a b', 'x'.repeat(64), '../orders']) {
      expect(await keyring.controlKeys(name, null), name).to.equal(null);
    }
    expect(reads).to.have.length(0);
    let answer = (): void => undefined;
    const answered = new Promise<null>((resolve) => {
      answer = () => resolve(null);
    });
    read = () => answered;
    const asked = Array.from({ length: 1000 }, (_, index) =>
      keyring.controlKeys(`x${index}`, null),
    );
    expect(reads).to.have.length(32);
    answer();
    expect(new Set(await Promise.all(asked))).to.deep.equal(new Set([null]));
  });
});
