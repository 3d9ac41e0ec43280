/**
 * L5: an operation whose standby has failed does not block later work that does not need that standby.
 * pg1 is the primary, pg2 fails, and pg3 remains.
 */
import { specRecordName } from '../../src/core/base/names';
import {
  markServerFenced,
  markServerUnfenced,
  recordRecloneRequest,
  setPromotionRequest,
} from '../../src/core/reconcile/transitions/maintenance';
import { Random } from './kernel/random';
import { runSeed, type Outcome, type RunOptions } from './run';
import { writersAfter } from './script';
import { type World } from './world/world';

const BY = 'simulation';
const SETTLE_MS = 30_000;
/** Later seeds also draw manual failover, killed commands and immediate drains. */
const LAST_PLAIN_SEED = 50;
/** With manual failover, later seeds first stop the primary's container without a drain. */
const LAST_SEED_WITHOUT_STOP = 1000;
/** Docker kills its containers this long after it was asked to stop. */
const DOCKER_SHUTDOWN_MS = 10_000;

const declare = (world: World, primary: string): void =>
  world.changeSpec((spec) => ({ ...spec, primary }));

const reclone = (world: World, server: string): void =>
  world.changeState((state) => recordRecloneRequest(state, server, { id: server, by: BY }));

const OPERATIONS: Readonly<Record<string, (world: World) => void>> = {
  'declare pg2': (world) => declare(world, 'pg2'),
  'promote pg2': (world) =>
    world.changeState((state) =>
      setPromotionRequest(state, {
        ...{ to: 'pg2', at: '2026-01-01T00:00:00Z', by: BY },
        ...{ acceptsLoss: false, primaryIsDead: false, waitMs: 2_000 },
      }),
    ),
  'reclone pg2': (world) => reclone(world, 'pg2'),
  'restart pg2': (world) =>
    world.changeState((state) => ({ ...state, restart: { id: 'r', servers: ['pg2'] } })),
};

async function hasSwitchedOver(world: World): Promise<boolean> {
  const writers = await writersAfter(world, SETTLE_MS);
  return writers.join() === 'pg3' && world.state?.lastChange?.kind === 'switchover';
}

/** Each resolves to whether it had its usual result. */
const LATER_WORK: Readonly<Record<string, (world: World) => Promise<boolean>>> = {
  'drain the primary': async (world) => {
    world.node('n1').drain();
    return await hasSwitchedOver(world).finally(() => world.node('n1').fill());
  },
  'remove pg2 and declare pg3': async (world) => {
    world.changeSpec((spec) => ({
      ...spec,
      primary: 'pg3',
      servers: spec.servers.filter(({ name }) => name !== 'pg2'),
    }));
    return await hasSwitchedOver(world);
  },
  'fence the primary': async (world) => {
    world.changeState((state) => markServerFenced(state, 'pg1'));
    const writers = await writersAfter(world, SETTLE_MS);
    world.changeState((state) => markServerUnfenced(state, 'pg1'));
    return writers.length === 0;
  },
};

async function stopStandby(world: World): Promise<void> {
  world.node('n2').container?.vanish();
  world.node('n2').drain();
  await world.scheduler.runFor(5_000);
}

async function restartsInPlace(world: World): Promise<boolean> {
  const container = world.node('n1').container!;
  container.terminate();
  await world.scheduler.runFor(DOCKER_SHUTDOWN_MS);
  return !container.isRunning && (await writersAfter(world, SETTLE_MS)).join() === 'pg1';
}

export async function runRequestSeed(seed: number, trace: RunOptions['trace']): Promise<Outcome> {
  const random = new Random(seed).fork('requests');
  const [first, begin] = random.pick(Object.entries(OPERATIONS));
  const [second, succeeds] = random.pick(Object.entries(LATER_WORK));
  const variant = new Random(seed).fork('request variants');
  const draws = (share: number): boolean => seed > LAST_PLAIN_SEED && variant.chance(share);
  const mode = draws(0.4) ? 'manual' : 'automatic';
  const isCommandKilled = draws(0.5);
  // A drained primary cannot wait for the failed operation to time out.
  const isHurried = second === 'drain the primary' && draws(0.5);
  const prelude: RunOptions['prelude'] = async (world, fail) => {
    const { scheduler } = world;
    world.changeSpec((spec) => ({
      ...spec,
      failover: { ...spec.failover, mode },
      switchover: { ...spec.switchover, ...(isHurried ? { timeoutMs: 60_000 } : {}) },
      servers: spec.servers.map(({ upstream: _, ...server }) => server),
    }));
    await scheduler.runFor(8_000);
    if (mode === 'manual' && seed > LAST_SEED_WITHOUT_STOP && !(await restartsInPlace(world))) {
      fail('L5', 'a stopped container did not restart as the primary (manual failover)');
    }
    const { temper } = world.postgresOf('pg1')!;
    const isEarly = random.chance(0.3);
    if (isEarly) await stopStandby(world);
    temper.checkpointMs = 8_000;
    begin(world);
    world.swarm.announce('config', specRecordName(world.cluster));
    await scheduler.runFor(2_000);
    // When `pgswarm promote` times out, it withdraws only a request that has not begun.
    world.changeState((state) =>
      state.change === null && !isCommandKilled ? { ...state, request: null } : state,
    );
    if (!isEarly) await stopStandby(world);
    if (!isHurried) await scheduler.runFor(SETTLE_MS);
    temper.checkpointMs = 0;
    if (!(await succeeds(world))) {
      fail('L5', `"${second}" went wrong after "${first}" had failed (${mode} failover)`);
    }
    world.node('n2').fill();
  };
  const outcome = await runSeed(seed, {
    ...{ servers: 3, ttlMs: 5_000, faults: [], faultsMs: 0, trace, prelude },
    synchronous: random.pick([
      false as const,
      { mode: 'any', number: 1, durability: 'preferred' } as const,
    ]),
  });
  return { ...outcome, faults: [first, second] };
}
