import { createHash, randomBytes } from 'node:crypto';
import { expect } from 'chai';
import { computeDigest } from '../../../src/adapters/thread-hash';

describe('checksums on a thread', () => {
  it('keeps concurrent checksums apart, even if one of their sources fails', async () => {
    const data = randomBytes(3 * 1024 ** 2);
    const slices = [data.subarray(0, 7), data.subarray(7, 2_000_000), data.subarray(2_000_000)];
    const reason = new Error('bad sector');
    function* failing(): Generator<Buffer> {
      yield data;
      throw reason;
    }
    const results = await Promise.allSettled([
      computeDigest('sha256', slices, data.length),
      computeDigest('sha256', failing(), data.length),
      computeDigest('md5', slices, data.length),
    ]);
    expect(results).to.deep.equal([
      { status: 'fulfilled', value: createHash('sha256').update(data).digest() },
      { status: 'rejected', reason },
      { status: 'fulfilled', value: createHash('md5').update(data).digest() },
    ]);
  });
});
