import { expect } from 'chai';
import { shorten } from '../../life/shorten';

describe('shrinking a lifecycle scenario', () => {
  const steps = Array.from({ length: 12 }, (_, index) => index + 1);
  const needs =
    (...needed: readonly number[]) =>
    (left: readonly number[]): Promise<boolean> =>
      Promise.resolve(needed.every((step) => left.includes(step)));

  it('finds the required steps at any position', async () => {
    for (const needed of [[12], [1], [3, 12], [2, 7, 11]]) {
      expect(await shorten(steps, needs(...needed), 100)).to.deep.equal(needed);
    }
  });

  it('returns the best result so far when the attempt limit is reached', async () => {
    let tried = 0;
    const found = await shorten(steps, (left) => ((tried += 1), needs(3, 12)(left)), 5);
    expect(tried).to.equal(5);
    expect(found).to.include.members([3, 12]).and.have.length.below(12);
  });
});
