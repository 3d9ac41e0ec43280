import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import { forEachConcurrently } from '../../../src/adapters/concurrently';
import { errorMessage } from '../../../src/core/base/errors';

describe('concurrent work', () => {
  it('starts nothing after a failure, and reports it when the running calls have ended', async () => {
    const ended: number[] = [];
    const work = async (item: number): Promise<void> => {
      await nextTurn();
      if (item === 0) throw new Error('disk full');
      await nextTurn();
      ended.push(item);
    };
    const items = Array.from({ length: 20 }, (_, index) => index);
    expect(await forEachConcurrently(items, work).catch(errorMessage)).to.equal('disk full');
    expect(ended).to.deep.equal([1, 2, 3, 4, 5, 6, 7]);
  });
});
