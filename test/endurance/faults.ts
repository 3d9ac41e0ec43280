/**
 * The faults of the endurance test. Unlike those of the matrix, they select their victims when they
 * strike, because the overlapping operation replaces processes and containers.
 */
import { type Lab } from '../lab/lab';
import { inNode, type Heal } from '../matrix/faults';

export interface Target {
  readonly lab: Lab;
  readonly node: string;
  readonly otherNode: string;
  readonly storePort: number;
}

type Fault = (target: Target) => Promise<Heal | null>;

/** Exit status 1 means that the operation has just stopped the process. */
const kill =
  (pattern: string): Fault =>
  async ({ lab, node }) => {
    await inNode(lab, node, `pkill -KILL -f '${pattern}' || test $? = 1`);
    return null;
  };

const partition =
  (cut: (target: Target) => Promise<void>): Fault =>
  async (target) => {
    await cut(target);
    return () => target.lab.heal(target.node);
  };

async function killNodes(lab: Lab, nodes: readonly string[]): Promise<Heal> {
  await Promise.all(nodes.map((node) => lab.kill(node)));
  return async () => {
    await Promise.all(nodes.map((node) => lab.start(node)));
  };
}

const cutStore: Fault = async ({ lab, storePort }) => {
  const change = async (how: '-I' | '-D'): Promise<void> => {
    const script = `iptables -w ${how} DOCKER-USER -p tcp --dport ${storePort} -j DROP`;
    await Promise.all(lab.nodes().map((node) => inNode(lab, node, script)));
  };
  await change('-I');
  return () => change('-D');
};

export const FAULTS: Readonly<Record<string, Fault>> = {
  'postmaster-kill': kill('^[^ ]*postgres +-D'),
  'checkpointer-kill': kill('^postgres: .*checkpointer'),
  'manager-kill': kill('^[^ ]*node .*main.js instance'),
  'operator-kill': kill('^[^ ]*node .*main.js operator'),
  'endpoint-kill': kill('^[^ ]*node .*main.js endpoint'),
  'node-kill': ({ lab, node }) => killNodes(lab, [node]),
  'all-nodes-kill': ({ lab }) => killNodes(lab, lab.nodes()),
  'node-freeze': async ({ lab, node }) => {
    await lab.freeze(node);
    return () => lab.thaw(node);
  },
  'node-cut': partition(({ lab, node }) => lab.cut(node)),
  'link-cut': partition(({ lab, node, otherNode }) => lab.cut(node, { from: otherNode })),
  'link-cut-one-way': partition(({ lab, node, otherNode }) =>
    lab.cut(node, { from: otherNode, oneWay: true }),
  ),
  'overlay-cut': partition(({ lab, node }) => lab.cutOverlay(node)),
  'store-cut': cutStore,
};
