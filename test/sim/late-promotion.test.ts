/**
 * A node freezes after PostgreSQL was asked to promote. The promotion then finishes when the node thaws, long after
 * another server has taken over. PGSWARM_SIM_FROM chooses the seed.
 */
import { expect } from 'chai';
import { SYNCHRONOUS } from './faults';
import { play, writersAfter } from './script';
import { type World } from './world/world';

const TRIO = { servers: 3, managers: ['n1', 'n2', 'n3'] } as const;
const FAILOVER_MS = 45_000;

async function freezeDuringPromotion(world: World): Promise<void> {
  const target = world.postgresOf('pg2')!;
  world.changeSpec((spec) => ({ ...spec, primary: 'pg2' }));
  const endMs = world.scheduler.nowMs + FAILOVER_MS;
  while (!target.isPromoting && world.scheduler.nowMs < endMs && !world.scheduler.isStopped) {
    await world.scheduler.runFor(5);
  }
  expect(target.isPromoting, 'pg2 is being promoted').to.equal(true);
  world.node('n2').freeze();
  const writers = await writersAfter(world, FAILOVER_MS);
  expect(writers).to.deep.equal([world.state!.primary]).and.not.to.include('pg2');
}

/** The watchdog needs a moment to notice the thaw. */
async function thaw(world: World): Promise<void> {
  world.node('n2').thaw(20);
  await world.scheduler.runFor(1);
  expect(world.postgresOf('pg2')!.data!.isStandby, 'pg2 is still a standby').to.equal(false);
}

describe('a promotion that finishes after its term', function () {
  this.timeout(120_000);

  for (const synchronous of SYNCHRONOUS) {
    const mode = synchronous === false ? 'asynchronous' : Object.values(synchronous).join(' ');

    it(`loses nothing (${mode})`, async () => {
      const script = async (world: World): Promise<void> => {
        await freezeDuringPromotion(world);
        await thaw(world);
      };
      expect(await play(script, { ...TRIO, synchronous })).to.equal(null);
    });

    it(`does not replace a successor that fails at that moment (${mode})`, async () => {
      const script = async (world: World): Promise<void> => {
        await freezeDuringPromotion(world);
        const successor = world.server(world.state!.primary!)!.node;
        successor.crash();
        await thaw(world);
        await world.scheduler.runFor(FAILOVER_MS);
        successor.boot();
      };
      expect(await play(script, { ...TRIO, synchronous })).to.equal(null);
    });
  }

  it('is a loss for the checker if the record names that server again', async () => {
    const script = async (world: World): Promise<void> => {
      await freezeDuringPromotion(world);
      await thaw(world);
      world.changeState((state) => ({ ...state, term: state.term + 1, primary: 'pg2' }));
      await world.scheduler.runFor(FAILOVER_MS);
    };
    const synchronous = { mode: 'any', number: 1, durability: 'required' } as const;
    expect(await play(script, { ...TRIO, synchronous, invariant: 'S3' })).to.match(
      /^S3: pg2 is promoted at .* without commits that were acknowledged/,
    );
  });
});
