/**
 * Uses deterministic simulation to check that the invariants hold under faults and that the cluster
 * converges afterward. PGSWARM_SIM_SEEDS sets the number of seeds and PGSWARM_SIM_FROM the first
 * seed. The default is seeds 1 to 100.
 */
import { expect } from 'chai';
import { runSeedsInParallel } from './farm';

const SEEDS = Number(process.env['PGSWARM_SIM_SEEDS'] ?? 100);
const FROM = Number(process.env['PGSWARM_SIM_FROM'] ?? 1);
const MINUTE = 60_000;

describe('clusters under random faults', () => {
  it(`satisfy S1 to S8 and L1 with ${String(SEEDS)} seeds`, async () => {
    const onViolation = (): void => undefined;
    const { violations, seeds } = await runSeedsInParallel({
      from: FROM,
      seeds: SEEDS,
      servers: null,
      onViolation,
    });
    expect(violations, 'npm run sim -- --replay SEED --trace').to.deep.equal([]);
    expect(seeds).to.equal(SEEDS);
  }).timeout(60 * MINUTE);
});
