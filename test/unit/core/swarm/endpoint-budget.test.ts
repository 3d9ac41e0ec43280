import { expect } from 'chai';
import {
  rebalance,
  type DatabaseLimits,
  type DatabaseUsage,
} from '../../../../src/core/swarm/endpoint/budget';
import fc from '../../../support/properties';

const NAMES = ['a', 'b', 'c', 'd'];
const total = (values: Iterable<number>): number => [...values].reduce((a, b) => a + b, 0);

/** Simulates a pooler that follows its limits, and returns the connections after each step. */
function simulate(
  budget: number,
  phases: readonly (readonly number[])[],
  caps: DatabaseLimits = new Map(),
): readonly (readonly number[])[] {
  let limits: DatabaseLimits = new Map();
  return phases.flatMap((demands) =>
    Array.from({ length: 4 }, () => {
      const open = demands.map((demand, at) => Math.min(demand, limits.get(NAMES[at]!) ?? 1));
      const usage = new Map<string, DatabaseUsage>(
        demands.flatMap((demand, at) =>
          demand === 0 ? [] : [[NAMES[at]!, { open: open[at]!, demand }] as const],
        ),
      );
      limits = rebalance(limits, { budget, databaseCount: demands.length, caps, usage });
      return open;
    }),
  );
}

describe("an endpoint's connection budget", () => {
  it('goes entirely to a single database', () => {
    expect(simulate(42, [[100]]).at(-1)).to.deep.equal([42]);
  });

  it('is not filled by one database if there are others', () => {
    expect(simulate(42, [[100, 0, 0]]).at(-1)).to.deep.equal([37, 0, 0]);
    expect(simulate(42, [[100, 1]]).at(-1)).to.deep.equal([37, 1]);
  });

  it('keeps one connection for each unused database', () => {
    expect(simulate(42, [[100, 100, 0, 0]]).at(-1)).to.deep.equal([20, 20, 0, 0]);
  });

  it('meets small demands in full, and splits the rest evenly', () => {
    const phases = [
      [100, 0, 0],
      [100, 4, 100],
    ];
    expect(simulate(42, phases).at(-1)).to.deep.equal([19, 4, 19]);
  });

  it('respects the cap of a database', () => {
    expect(simulate(42, [[100, 100]], new Map([['a', 5]])).at(-1)).to.deep.equal([5, 37]);
  });

  it('grants nothing until connections above a lowered limit have been closed', () => {
    const usage = new Map([
      ['a', { open: 41, demand: 41 }],
      ['b', { open: 1, demand: 10 }],
    ]);
    const inputs = { budget: 42, databaseCount: 2, caps: new Map(), usage };
    const limits = rebalance(rebalance(new Map([['a', 41]]), inputs), inputs);
    expect([...limits]).to.deep.equal([['a', 32]]);
  });

  it('is never exceeded, and ends up serving as much demand as it can', () => {
    const demands = fc.array(fc.oneof(fc.constant(0), fc.nat(80)), { minLength: 4, maxLength: 4 });
    fc.assert(
      fc.property(
        fc.integer({ min: 32, max: 100 }),
        fc.array(demands, { minLength: 1 }),
        (budget, phases) => {
          const steps = simulate(budget, phases);
          expect(Math.max(...steps.map(total))).to.be.at.most(budget);
          const last = phases.at(-1)!;
          const unused = last.filter((demand) => demand === 0).length;
          const servable = last.map((each) => Math.min(each, budget - Math.floor(budget / 8)));
          expect(total(steps.at(-1)!)).to.equal(Math.min(total(servable), budget - unused));
        },
      ),
      { numRuns: 500 },
    );
  });
});
