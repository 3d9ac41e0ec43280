/**
 * Verifies that the checkers detect violations. Each mutant breaks one protocol rule, and the
 * checker of the affected invariant must report it.
 */
import { expect } from 'chai';
import { FAMILIES } from './families';
import { MUTANTS, type Mutant } from './mutants';
import { runSeed, type Violation } from './run';

async function firstViolation(mutant: Mutant): Promise<Violation | null> {
  const restore = mutant.install();
  try {
    const all = Array.from({ length: mutant.seedsMax }, (_, index) => index + 1);
    for (const seed of [mutant.caughtBy ?? 1, ...all]) {
      const { violation } = await (mutant.family === undefined
        ? runSeed(seed, { ...mutant, trace: null })
        : FAMILIES[mutant.family](seed, { servers: mutant.servers, trace: null }));
      if (violation !== null) return violation;
    }
    return null;
  } finally {
    restore();
  }
}

describe('a mutated protocol', function () {
  // These tests can be very slow when other processes compete for the CPU.
  this.timeout(1_800_000);

  for (const mutant of MUTANTS) {
    it(`is caught by ${mutant.invariant} when ${mutant.name}`, async () => {
      const violation = await firstViolation(mutant);
      expect(violation?.invariant).to.equal(mutant.invariant);
      if (process.env['PGSWARM_SIM_VERBOSE']) console.log(violation);
    });
  }
});
