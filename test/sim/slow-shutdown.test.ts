/** A large server: the shutdown checkpoint takes minutes, and crash recovery much longer. */
import { expect } from 'chai';
import { runSeed } from './run';
import { type World } from './world/world';

const RECOVERY_MS = 20 * 60_000;
const SEED = Number(process.env['PGSWARM_SIM_FROM'] ?? 1);

interface Outcome {
  readonly primary: string | null | undefined;
  readonly change: string | undefined;
  /** How often a primary stopped accepting writes. */
  readonly stops: number;
  readonly downtimeMs: number;
}

async function play(
  forMs: number,
  begin: (world: World) => Promise<void> | void,
): Promise<Outcome> {
  const outcomes: Outcome[] = [];
  const { violation } = await runSeed(SEED, {
    ...{ servers: 2, synchronous: false, ttlMs: 5_000, faults: [], faultsMs: 0, trace: null },
    prelude: async (world) => {
      const { scheduler } = world;
      await scheduler.runFor(45_000);
      let [stops, downtimeMs, acknowledgedAtMs] = [0, 0, scheduler.nowMs];
      world.listen(({ kind }) => {
        if (kind === 'not-writable') stops += 1;
        if (kind !== 'acknowledged') return;
        downtimeMs = Math.max(downtimeMs, scheduler.nowMs - acknowledgedAtMs);
        acknowledgedAtMs = scheduler.nowMs;
      });
      await begin(world);
      await scheduler.runFor(forMs);
      downtimeMs = Math.max(downtimeMs, scheduler.nowMs - acknowledgedAtMs);
      const { primary, lastChange } = world.state ?? {};
      outcomes.push({ primary, change: lastChange?.kind, stops, downtimeMs });
      slowDown(world, { stopMs: 60, recoveryMs: 150 });
    },
  });
  expect(violation).to.equal(null);
  const [outcome] = outcomes;
  if (outcome === undefined) throw new Error('the scenario did not finish');
  return outcome;
}

function slowDown(world: World, times: { stopMs: number; recoveryMs: number }): void {
  Object.assign(world.postgresOf('pg1')?.temper ?? {}, times);
}

const switchToPg2 = (world: World): void =>
  world.changeSpec((spec) => ({ ...spec, primary: 'pg2' }));

async function cutWhileStopping(world: World): Promise<void> {
  for (let waitedMs = 0; world.state?.change?.phase !== 'stopping'; waitedMs += 100) {
    expect(waitedMs, 'the wait for a switchover').to.be.below(120_000);
    await world.scheduler.runFor(100);
  }
  const heal = world.network.cut({ channels: ['replication'], from: null, to: null });
  await world.scheduler.runFor(20_000);
  heal();
}

describe('a primary with a long shutdown checkpoint', function () {
  this.timeout(1_800_000);

  for (const stopMs of [15_000, 120_000]) {
    it(`switches over at the first attempt if the shutdown takes ${stopMs / 1000} s`, async () => {
      const { downtimeMs, ...outcome } = await play(stopMs + 20_000, (world) => {
        slowDown(world, { stopMs, recoveryMs: RECOVERY_MS });
        switchToPg2(world);
      });
      expect(outcome).to.deep.equal({ primary: 'pg2', change: 'switchover', stops: 1 });
      expect(downtimeMs).to.be.within(stopMs, stopMs + 2000);
    });
  }

  it('restarts without crash recovery', async () => {
    const { downtimeMs, primary, stops } = await play(140_000, (world) => {
      slowDown(world, { stopMs: 120_000, recoveryMs: RECOVERY_MS });
      world.changeState((state) => ({ ...state, restart: { id: 'r', servers: ['pg1'] } }));
    });
    expect({ primary, stops }).to.deep.equal({ primary: 'pg1', stops: 1 });
    expect(downtimeMs).to.be.within(120_000, 123_000);
  });

  for (const [failures, expected, title] of [
    [1, 'pg2', 'repeats a switchover whose connection failed after the primary was stopped'],
    [2, 'pg1', 'does not repeat such a switchover twice'],
  ] as const) {
    it(title, async () => {
      const { primary, stops } = await play(240_000, async (world) => {
        slowDown(world, { stopMs: 3000, recoveryMs: RECOVERY_MS });
        switchToPg2(world);
        for (let count = 0; count < failures; count += 1) await cutWhileStopping(world);
      });
      expect({ primary, stops }).to.deep.equal({ primary: expected, stops: 2 });
    });
  }
});
