/** L6: an operation that one transient fault interrupts finishes without a user's help. */
import { specRecordName } from '../../src/core/base/names';
import { type Rollout } from '../../src/core/model/state';
import { recordRecloneRequest } from '../../src/core/reconcile/transitions/maintenance';
import { missing } from './checkers/recovery';
import { FAULTS, SYNCHRONOUS } from './faults';
import { Random } from './kernel/random';
import { runSeed, type Outcome, type RunOptions } from './run';
import { type World } from './world/world';

const FINISH_MAX_MS = 360_000;
const LOOK_MS = 1000;
const ROLLOUT: Rollout = {
  because: 'a user requested it',
  primary: 'switchover',
  isRequested: true,
};

const FAULT_NAMES = [
  'postmaster killed',
  'container killed',
  'container frozen',
  'node killed',
  'node frozen',
  'node isolated',
  'server cut off from the others',
  'replication cut',
  'overlay fails on a node',
  'overlay fails on a link',
  'all operators killed',
  'Swarm without quorum',
];

const restart = (world: World, options: { readonly rollout?: Rollout }): void =>
  world.changeState((state) => ({
    ...state,
    restart: { id: 'r', servers: ['pg2', 'pg1'], ...options },
  }));

const OPERATIONS: Readonly<Record<string, (world: World) => void>> = {
  'declare pg2': (world) => world.changeSpec((spec) => ({ ...spec, primary: 'pg2' })),
  'restart with a switchover': (world) => restart(world, { rollout: ROLLOUT }),
  'restart in place': (world) => restart(world, {}),
  'reclone pg2': (world) =>
    world.changeState((state) => recordRecloneRequest(state, 'pg2', { id: 'r', by: 'a user' })),
};

function findUnfinished(world: World): string | null {
  const { state, spec } = world;
  if (state?.restart != null) return 'the restart has not finished';
  if (state?.reclones['pg2'] !== undefined) return 'the reclone has not finished';
  const isAsDeclared = [state?.primary, state?.override?.declared].includes(spec.primary);
  return isAsDeclared ? missing(world) : `${spec.primary} is not the primary`;
}

/** The phases of a switchover are too short to be met often at a random time. */
async function awaitMoment(world: World, random: Random): Promise<void> {
  const { scheduler } = world;
  const phase = random.pick(['checkpointing', 'stopping', 'promoting']);
  const endMs = scheduler.nowMs + random.between(0, 5000);
  while (world.state?.change?.phase !== phase && scheduler.nowMs < endMs && !scheduler.isStopped) {
    await scheduler.runFor(5);
  }
  await scheduler.runFor(random.between(0, 60));
}

export async function runInterruptionSeed(
  seed: number,
  options: Pick<RunOptions, 'servers' | 'trace'>,
): Promise<Outcome> {
  const random = new Random(seed).fork('interruptions');
  const [operation, begin] = random.pick(Object.entries(OPERATIONS));
  const fault = random.pick(FAULT_NAMES);
  const prelude: RunOptions['prelude'] = async (world, fail) => {
    const { scheduler } = world;
    await scheduler.runFor(8000);
    begin(world);
    world.swarm.announce('config', specRecordName(world.cluster));
    await awaitMoment(world, random);
    world.trace('fault', () => fault);
    const heal = FAULTS.find(({ name }) => name === fault)!.begin(world, random);
    await scheduler.runFor(random.between(1000, 20_000));
    heal();
    for (let waitedMs = 0; findUnfinished(world) !== null; waitedMs += LOOK_MS) {
      if (waitedMs >= FINISH_MAX_MS) {
        const aborted = world.state?.abortedSwitchover?.because ?? 'no switchover was aborted';
        fail('L6', `${findUnfinished(world)} after "${operation}" and "${fault}" (${aborted})`);
        return;
      }
      await scheduler.runFor(LOOK_MS);
    }
  };
  const outcome = await runSeed(seed, {
    ...{ servers: options.servers ?? 3, trace: options.trace, prelude },
    ...{ ttlMs: 5000, faults: [], faultsMs: 0, synchronous: random.pick(SYNCHRONOUS) },
  });
  return { ...outcome, faults: [operation, fault] };
}
