import { expect } from 'chai';
import { findDifferences, type Transfer } from '../../endurance/ledger';

describe('the ledger of the endurance test', () => {
  const first: Transfer = [1, 0, 1, 5];
  const second: Transfer = [2, 1, 2, 3];
  const balances = (...leading: number[]) =>
    Array.from({ length: 100 }, (_, id) => leading[id] ?? 0);

  it('accepts a complete transfer that was not acknowledged', () => {
    const contents = { transfers: [first, second], balances: balances(-5, 2, 3) };
    expect(findDifferences([first], contents)).to.eql([]);
  });

  it('finds a lost transfer', () => {
    const contents = { transfers: [first], balances: balances(-5, 5) };
    expect(findDifferences([first, second], contents)).to.eql(['transfer 2 is missing or altered']);
  });

  it('finds half of a transfer', () => {
    const contents = { transfers: [first], balances: balances(-5) };
    expect(findDifferences([first], contents)).to.eql(['account 1 has 0 instead of 5']);
  });
});
