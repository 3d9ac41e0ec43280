import { expect } from 'chai';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deriveSecrets, fingerprint, serializeNextSecrets } from '../../../src/adapters/keys';
import { readClusterKeys } from '../../../src/instance/cluster-keys';

describe('cluster keys', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-cluster-keys-'));
  after(() => rmSync(folder, { recursive: true }));
  const present = deriveSecrets(Buffer.alloc(32, 1), 'orders', 'uid');
  const next = deriveSecrets(Buffer.alloc(32, 2), 'orders', 'uid');
  const bytes = ({ control }: { readonly control: string }): Buffer => Buffer.from(control, 'hex');

  before(() => {
    for (const name of ['control', 'replication', 'owner'] as const) {
      writeFileSync(join(folder, name), `${present[name]}\n`);
    }
  });

  it('use the current set if no next set is mounted', async () => {
    const keys = await readClusterKeys(folder);
    expect(keys.controls).to.deep.equal([bytes(present)]);
    keys.use({ activeKey: fingerprint(next.control) });
    expect(keys.replication).to.equal(present.replication);
  });

  it('select the assigned key by fingerprint, whichever set contains it', async () => {
    writeFileSync(join(folder, 'next'), serializeNextSecrets(next));
    const keys = await readClusterKeys(folder);
    keys.use({ activeKey: fingerprint(next.control) });
    expect(keys.replication).to.equal(next.replication);
    keys.use({ activeKey: fingerprint(present.control) });
    expect(keys.replication).to.equal(present.replication);
  });

  it('accept both sets during a rotation, and switch when the operator requests it', async () => {
    writeFileSync(join(folder, 'next'), serializeNextSecrets(next));
    const [passfile, without] = [join(folder, 'passfile'), join(folder, 'passfile.stream')];
    const keys = await readClusterKeys(folder);
    writeFileSync(passfile, `*:*:*:pgswarm_replication:${present.replication}\n`);
    keys.registerPasswordFiles(passfile, without);
    expect(keys.controls).to.deep.equal([bytes(next), bytes(present)]);
    expect(keys.control).to.deep.equal(bytes(present));
    keys.use({ activeKey: fingerprint(next.control) });
    expect([keys.control, keys.replication, keys.owner]).to.deep.equal([
      ...[bytes(next), next.replication, next.owner],
    ]);
    expect(keys.certificateKey).to.deep.equal(bytes(present));
    expect(readFileSync(passfile, 'utf8')).to.equal(
      `*:*:*:pgswarm_replication:${next.replication}\n`,
    );
    // The password file of a detached standby must not be recreated.
    expect(existsSync(without)).to.equal(false);
  });
});
