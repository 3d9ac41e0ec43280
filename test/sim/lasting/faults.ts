/** Faults that each affect one node, and last until they are healed. */
import { type Heal } from '../faults';
import { FULL_SIZE_TRAFFIC, OVERLAY_TRAFFIC, type Channel } from '../kernel/network';
import { type SimNode } from '../world/node';
import { type World } from '../world/world';

export interface LastingFault {
  readonly name: string;
  /** Whether the node's operator keeps working. */
  readonly sparesOperator?: true;
  /** Whether the operator must repair the damage itself, so that the fault does not stay open. */
  readonly isMomentary?: true;
  /** Configures what the fault needs, before the first step. */
  readonly prepare?: (world: World) => Promise<void>;
  /** Removes what would keep the cluster from converging, after progress has been checked. */
  readonly cleanUp?: (world: World) => void;
  /** Overrides the random choice of the node. */
  readonly findNode?: (world: World) => SimNode | undefined;
  readonly begin: (node: SimNode, world: World) => Heal;
}

export interface OpenFault {
  readonly fault: LastingFault;
  readonly node: SimNode;
  readonly heal: Heal;
}

const cut =
  (channels: readonly Channel[] | null): LastingFault['begin'] =>
  ({ name }, { network, raft }) => {
    const heals = [
      network.cut({ channels, from: name, to: null }),
      network.cut({ channels, from: null, to: name }),
    ];
    raft.reconsider();
    return () => {
      for (const heal of heals) heal();
      raft.reconsider();
    };
  };

export const CONTAINER_REMOVED: LastingFault = {
  name: 'container removed',
  sparesOperator: true,
  begin: (node) => {
    node.drain();
    node.container?.vanish();
    return () => node.fill();
  },
};

export const POWER_LOST: LastingFault = {
  name: 'power lost',
  begin: (node) => {
    node.crash();
    return () => node.boot();
  },
};

export const LASTING_FAULTS: readonly LastingFault[] = [
  CONTAINER_REMOVED,
  POWER_LOST,
  {
    name: 'PostgreSQL cannot start',
    sparesOperator: true,
    begin: ({ postgres }: SimNode) => {
      if (postgres === null) return () => undefined;
      postgres.temper.isDiskFull = true;
      postgres.vanish();
      return () => {
        postgres.temper.isDiskFull = false;
      };
    },
  },
  { name: 'isolated', begin: cut(null) },
  { name: 'overlay broken', begin: cut(OVERLAY_TRAFFIC) },
  { name: 'large packets lost', begin: cut(FULL_SIZE_TRAFFIC) },
];
