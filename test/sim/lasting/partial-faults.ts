/** Faults that leave a node answering: a disk that takes no writes, and single links of the overlay network. */
import { OVERLAY_TRAFFIC } from '../kernel/network';
import { Random } from '../kernel/random';
import { FIRST_LARGE_SEED, FIVE_NODES } from '../large';
import { type SimDisk } from '../world/disk';
import { type SimNode } from '../world/node';
import { type World } from '../world/world';
import { CONTAINER_REMOVED, LASTING_FAULTS, POWER_LOST, type LastingFault } from './faults';

export interface FaultMix {
  /** If given, the run starts with one of these faults, and takes up to two more steps. */
  readonly first?: readonly LastingFault[];
  readonly later: readonly LastingFault[];
}

const breakDisk = (name: string, state: SimDisk['state']): LastingFault => ({
  name,
  sparesOperator: true,
  prepare: ({ nodes }) => {
    for (const { postgres } of nodes) if (postgres !== null) postgres.disk.isProbed = true;
    return Promise.resolve();
  },
  begin: ({ postgres }) => {
    if (postgres === null) return () => undefined;
    postgres.disk.state = state;
    return () => {
      postgres.disk.state = 'ok';
    };
  },
});

/** Only the near end counts as faulty, so the far ends must keep working without it. */
const breakLinks =
  (isFarEnd: (node: SimNode, world: World) => boolean): LastingFault['begin'] =>
  ({ name }, world) => {
    const heals = world.nodes
      .filter((node) => isFarEnd(node, world))
      .flatMap((far) => [
        world.network.cut({ channels: OVERLAY_TRAFFIC, from: name, to: far.name }),
        world.network.cut({ channels: OVERLAY_TRAFFIC, from: far.name, to: name }),
      ]);
    return () => {
      for (const heal of heals) heal();
    };
  };

const findLeader = ({ nodes }: World): SimNode | undefined =>
  nodes.find(({ operator }) => operator?.operator.clusters().length === 1);

const DISK_FAULTS = [breakDisk('writes hang', 'frozen'), breakDisk('writes fail', 'failing')];

const LEADER_LINK_FAULTS: readonly LastingFault[] = [
  {
    name: "link to the primary's node broken",
    findNode: findLeader,
    begin: breakLinks((node, world) => world.server(world.state!.primary!)?.node === node),
  },
  {
    name: 'links to the workers broken',
    findNode: findLeader,
    begin: breakLinks(({ id }, { swarm }) =>
      swarm.nodes.some((node) => node.id === id && !node.isManager),
    ),
  },
];

const LINK_FAULTS = FIVE_NODES.map((far) => ({
  name: `link to ${far} broken`,
  begin: breakLinks(({ name }) => name === far),
}));

/** Short lists make it likely that a partial fault meets the loss of a server. */
const MIXES: readonly FaultMix[] = [
  { first: DISK_FAULTS, later: [POWER_LOST, CONTAINER_REMOVED, ...DISK_FAULTS] },
  { first: LEADER_LINK_FAULTS, later: [POWER_LOST, CONTAINER_REMOVED, ...LEADER_LINK_FAULTS] },
  { first: LINK_FAULTS, later: [...LASTING_FAULTS, ...DISK_FAULTS, ...LINK_FAULTS] },
];

/** Lower seeds, and half of the others, keep the faults with which they were recorded. */
export function drawFaultMix(seed: number): FaultMix {
  const random = new Random(seed).fork('fault mix');
  const isPartial = seed >= FIRST_LARGE_SEED && random.chance(0.5);
  return isPartial ? random.pick(MIXES) : { later: LASTING_FAULTS };
}
