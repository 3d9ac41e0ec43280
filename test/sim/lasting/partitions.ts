/** Divides the overlay network into two parts of any size. Swarm's own network keeps working. */
import { OVERLAY_TRAFFIC } from '../kernel/network';
import { Random } from '../kernel/random';
import { FIVE_NODES } from '../large';
import { runSeed, type Outcome, type RunOptions } from '../run';
import { type SimNode } from '../world/node';
import { type World } from '../world/world';
import { type OpenFault } from './faults';
import { Progress } from './progress';

const MANAGERS = [['n1', 'n2', 'n3'], ['n1', 'n4', 'n5'], ['n3', 'n4', 'n5'], FIVE_NODES];
const DIVISIONS = 2 ** (FIVE_NODES.length - 1) - 1;
/** This many consecutive seeds take every division with every set of managers. */
const LAYOUTS = DIVISIONS * MANAGERS.length;
const DURABILITIES = [
  { mode: 'any', number: 1, durability: 'required' },
  { mode: 'first', number: 1, durability: 'required' },
  { mode: 'any', number: 1, durability: 'preferred' },
  { mode: 'first', number: 1, durability: 'preferred' },
  false,
] as const;
const DIVIDED = { name: 'overlay divided', begin: () => () => undefined };

/** Whether this part has an operator, enough servers, and either the primary or all of its standbys. */
function isSelfSufficient(world: World, part: readonly SimNode[]): boolean {
  const { servers, replication } = world.spec;
  const usable = servers.filter(({ delayed }) => delayed === undefined).map(({ name }) => name);
  const inside = usable.filter((name) => part.includes(world.server(name)!.node));
  const needed = replication.synchronous?.durability === 'required' ? 2 : 1;
  return (
    part.some(({ operator }) => operator !== null) &&
    inside.length >= needed &&
    (inside.includes(world.state!.primary!) || inside.length === servers.length - 1)
  );
}

export async function runPartitionSeed(
  seed: number,
  { servers, trace }: Pick<RunOptions, 'servers' | 'trace'>,
): Promise<Outcome> {
  const random = new Random(seed).fork('partition');
  const mask = (seed % DIVISIONS) + 1;
  const managers = MANAGERS[Math.floor(seed / DIVISIONS) % MANAGERS.length]!;
  const synchronous = DURABILITIES[Math.floor(seed / LAYOUTS) % DURABILITIES.length] ?? null;
  const names = FIVE_NODES.filter((_, index) => Math.floor(mask / 2 ** index) % 2 === 1);
  const step = `overlay divided between ${names.join(' ')} and the other nodes`;
  const prelude: RunOptions['prelude'] = async (world, fail) => {
    const open: OpenFault[] = [];
    const progress = new Progress(world, open);
    await world.scheduler.runFor(random.between(4_000, 10_000));
    const one = world.nodes.filter(({ name }) => names.includes(name));
    const other = world.nodes.filter((node) => !one.includes(node));
    const cut = (from: SimNode, to: SimNode) =>
      world.network.cut({ channels: OVERLAY_TRAFFIC, from: from.name, to: to.name });
    world.trace('fault', () => step);
    const heals = one.flatMap((a) => other.flatMap((b) => [cut(a, b), cut(b, a)]));
    const sufficient = [one, other].find((part) => isSelfSufficient(world, part));
    // Without such a part, only safety and the status are checked.
    const lost = world.nodes.filter((node) => sufficient?.includes(node) !== true);
    open.push(...lost.map((node) => ({ node, fault: DIVIDED, heal: DIVIDED.begin() })));
    const violation = await progress.check(0);
    if (violation !== null) fail(...violation);
    for (const heal of heals) heal();
  };
  const layout = { servers: servers ?? 3, nodes: FIVE_NODES, managers, synchronous, ttlMs: 5_000 };
  const outcome = await runSeed(seed, { ...layout, trace, faults: [], faultsMs: 0, prelude });
  return { ...outcome, faults: [step] };
}
