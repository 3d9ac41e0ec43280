/**
 * Runs a few steps whose faults stay in place, and checks progress before anything is healed. A step
 * follows a write of the state record, a short pause, or a pause that exceeds the longest timer.
 */
import { type Spec } from '../../../src/core/model/spec/spec';
import { Random } from '../kernel/random';
import { runSeed, type Outcome, type RunOptions } from '../run';
import { type World } from '../world/world';
import { type LastingFault, type OpenFault } from './faults';
import { drawFaultMix, type FaultMix } from './partial-faults';
import { Progress } from './progress';

const FIVE = ['n1', 'n2', 'n3', 'n4', 'n5'];
const LAYOUTS: readonly Pick<RunOptions, 'nodes' | 'managers'>[] = [
  {},
  {},
  { nodes: FIVE, managers: ['n3', 'n4', 'n5'] },
];
const PRIORITIES: readonly Spec['failover']['priorities'][] = [
  {},
  {},
  {},
  { pg2: 0 },
  { pg3: 0 },
  { pg3: 200 },
];
/** A silent standby stops being a peer after a minute. */
const LONG_PAUSE_MS = 70_000;
const WRITE_PATIENCE_MS = 25_000;

export async function runLastingSeed(
  seed: number,
  options: Pick<RunOptions, 'servers' | 'trace'>,
  { first, later: faults }: FaultMix = drawFaultMix(seed),
): Promise<Outcome> {
  const random = new Random(seed).fork('lasting');
  const steps: string[] = [];
  const prelude: RunOptions['prelude'] = async (world, fail) => {
    for (const { prepare } of faults) if (prepare !== undefined) await prepare(world);
    const open: OpenFault[] = [];
    const progress = new Progress(world, open);
    const { failover } = world.spec;
    const mode = random.chance(0.15) ? 'manual' : 'automatic';
    const priorities = random.pick(PRIORITIES);
    world.changeSpec((spec) => ({ ...spec, failover: { ...failover, mode, priorities } }));
    await world.scheduler.runFor(4_000);
    for (let left = random.integer(2, 4) - (first === undefined ? 0 : 1); left > 0; left -= 1) {
      const step =
        first !== undefined && steps.length === 0
          ? beginFault(world, random, open, first)
          : takeStep(world, random, open, faults);
      world.trace('fault', () => step);
      steps.push(step);
      if (left > 1) await pause(world, random);
    }
    const violation = (await progress.check()) ?? (await progress.checkPrediction());
    if (violation !== null) fail(...violation);
    for (const { heal } of open) heal();
    for (const { cleanUp } of faults) cleanUp?.(world);
    world.changeSpec((spec) => ({ ...spec, failover }));
  };
  const layout = random.pick(LAYOUTS);
  const outcome = await runSeed(seed, {
    ...options,
    ...layout,
    ttlMs: 5_000,
    faults: [],
    faultsMs: 0,
    prelude,
  });
  return { ...outcome, faults: steps };
}

function takeStep(
  world: World,
  random: Random,
  open: OpenFault[],
  faults: readonly LastingFault[],
): string {
  const primary = world.server(world.state!.primary!)!;
  if (random.chance(open.length * 0.25)) {
    const { node, fault, heal } = open.splice(random.integer(0, open.length - 1), 1)[0]!;
    heal();
    return `${node.name} healed: ${fault.name}`;
  }
  if (world.state?.change === null && random.chance(open.length === 0 ? 0.4 : 0.1)) {
    const { name } = random.pick(world.spec.servers.filter((each) => each.name !== primary.name));
    world.changeSpec((spec) => ({ ...spec, primary: name }));
    return `switchover to ${name}`;
  }
  return beginFault(world, random, open, faults);
}

function beginFault(
  world: World,
  random: Random,
  open: OpenFault[],
  faults: readonly LastingFault[],
): string {
  const primary = world.server(world.state!.primary!)!;
  const drawn = random.chance(0.5) ? primary.node : random.pick(world.nodes);
  const fault = random.pick(
    faults.filter((each) => !open.some((had) => had.node === drawn && had.fault === each)),
  );
  const node = fault.findNode?.(world) ?? drawn;
  const heal = fault.begin(node, world);
  if (fault.isMomentary !== true) open.push({ node, fault, heal });
  return `${node.name}: ${fault.name}`;
}

async function pause(world: World, random: Random): Promise<void> {
  const { scheduler } = world;
  if (random.chance(0.3)) {
    await scheduler.runFor(random.chance(0.5) ? LONG_PAUSE_MS : random.between(0, 10_000));
    return;
  }
  let writes = random.integer(1, 4);
  world.listen(({ kind }) => {
    if (kind === 'state') writes -= 1;
  });
  const isDue = (): boolean => writes <= 0;
  for (let ms = 0; !isDue() && ms < WRITE_PATIENCE_MS; ms += 5) await scheduler.runFor(5);
  await scheduler.runFor(random.pick([0, random.between(0, 80)]));
}
