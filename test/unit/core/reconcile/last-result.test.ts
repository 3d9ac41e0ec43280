import { expect } from 'chai';
import { LastResult } from '../../../../src/core/reconcile/last-result';

describe('the last result of a computation', () => {
  it('is reused only for the same owner and equal inputs', () => {
    const cache = new LastResult<number>();
    const [a, b] = [{}, {}];
    const calls = [
      [a, 1],
      [a, 1],
      [b, 1],
      [a, 1],
      [a, 2],
      [a, 1],
    ] as const;
    const results = calls.map(([owner, size], index) => cache.get(owner, { size }, () => index));
    expect(results).to.deep.equal([0, 0, 2, 0, 4, 5]);
  });
});
