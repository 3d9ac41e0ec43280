/**
 * The faults of the matrix. Each function injects a fault and returns a function that repairs it,
 * or null if no repair is needed.
 */
import { type Lab, type OverlayCut } from '../lab/lab';
import { waitFor } from '../lab/shell';
import { OPERATOR_PORT, OPERATOR_SERVICE, POSTGRES_PORT } from '../../src/core/base/names';
import { smallArchive, smallVolume, SUBNET } from './cluster';
import { type Actor, type Scene } from './scene';

export type Heal = () => Promise<void>;
export type Fault = (scene: Scene) => Promise<Heal | null>;

const swarmPort = 2377;
/** The write IOPS limit of a slow disk. */
const writesPerSecond = 15;

// ── processes and containers ─────────────────────────────────────────────────────────────────

/** Kills only the postmaster. Its child processes survive briefly. */
export const killPostmaster: Fault = async ({ lab, primary }) => {
  await signal(lab, primary.node, 'KILL', primary.postmasterPid);
  return null;
};

/** Kills only the instance manager, not PostgreSQL or the watchdog. */
export const killManager: Fault = async ({ lab, primary }) => {
  await signal(lab, primary.node, 'KILL', primary.managerPid);
  return null;
};

/** Suspends the instance manager while PostgreSQL and the watchdog keep running. */
export const freezeManager: Fault = async ({ lab, primary: { node, managerPid } }) => {
  await signal(lab, node, 'STOP', managerPid);
  // Ignore a failure, because the watchdog may already have killed the process.
  return async () => {
    await lab.exec(node, ['kill', '-CONT', String(managerPid)]);
  };
};

export const killContainer: Fault = async ({ lab, primary }) => {
  await inNode(lab, primary.node, `docker kill ${primary.container}`);
  return null;
};

/** Kills all operators repeatedly, because Swarm restarts them within seconds. */
export const killOperators: Fault = ({ lab }) => {
  let isOver = false;
  const name = `label=com.docker.swarm.service.name=${OPERATOR_SERVICE}`;
  const script = `docker kill $(docker ps -q --filter ${name})`;
  const killing = lab.nodes().map(async (node) => {
    while (!isOver) {
      await lab.exec(node, ['sh', '-c', script]);
      await new Promise((resolve) => setTimeout(resolve, 500));
    }
  });
  return Promise.resolve(async () => {
    isOver = true;
    await Promise.all(killing);
  });
};

/** Kills the primary's container and the operator leader simultaneously. */
export const killContainerAndLeader: Fault = async (scene) => {
  const name = `label=com.docker.swarm.service.name=${OPERATOR_SERVICE}`;
  const script = `docker kill $(docker ps -q --filter ${name})`;
  await Promise.all([killContainer(scene), inNode(scene.lab, scene.operatorLeader, script)]);
  return null;
};

// ── nodes ────────────────────────────────────────────────────────────────────────────────────

export const killNode: Fault = async ({ lab, primary: { node } }) => {
  await lab.kill(node);
  return () => lab.start(node);
};

export const killStandbyNode: Fault = async ({ lab, standbys }) => {
  const { node } = standbys[0]!;
  await lab.kill(node);
  return () => lab.start(node);
};

/** Kills the Swarm leader, which hosts a standby in a cluster of three servers. */
export const killSwarmLeader: Fault = async ({ lab, swarmLeader }) => {
  await lab.kill(swarmLeader);
  return () => lab.start(swarmLeader);
};

export const freezeNode: Fault = async ({ lab, primary: { node } }) => {
  await lab.freeze(node);
  return () => lab.thaw(node);
};

/** Kills all nodes except the primary's, which removes all standbys and quorum. */
export const killOtherNodes: Fault = async ({ lab, otherNodes }) => {
  await Promise.all(otherNodes.map((node) => lab.kill(node)));
  return async () => {
    await Promise.all(otherNodes.map((node) => lab.start(node)));
  };
};

// ── network ──────────────────────────────────────────────────────────────────────────────────

/** Disconnects the primary's node from all other nodes and from clients. */
export const cutNode: Fault = async ({ lab, primary: { node } }) => {
  await lab.cut(node);
  return () => lab.heal(node);
};

/** The primary's node reaches no other node; clients still reach it. */
export const cutFromNodes: Fault = ({ lab, primary, otherNodes }) =>
  cutAll(lab, primary.node, otherNodes, async (other) => lab.cut(primary.node, { from: other }));

/** Drops packets from the primary's node to the other nodes, in that direction only. */
export const cutOutgoing: Fault = ({ lab, primary, otherNodes }) =>
  cutAll(lab, primary.node, otherNodes, (other) =>
    lab.cut(primary.node, { from: other, oneWay: true }),
  );

/** Drops packets from the other nodes to the primary's node, in that direction only. */
export const cutIncoming: Fault = ({ lab, primary, otherNodes }) =>
  cutAll(lab, primary.node, otherNodes, (other) =>
    lab.cut(other, { from: primary.node, oneWay: true }),
  );

/** Breaks the overlay network on the operator leader's node, or only its link to the primary's. */
export const cutLeaderOverlay =
  (cut: Omit<OverlayCut, 'from'>, extent: 'node' | 'link' = 'node'): Fault =>
  async ({ lab, operatorLeader: node, primary }) => {
    await lab.cutOverlay(node, extent === 'link' ? { ...cut, from: primary.node } : cut);
    return () => lab.heal(node);
  };

export const cutPrimaryOverlay: Fault = async ({ lab, primary: { node } }) => {
  await lab.cutOverlay(node);
  return () => lab.heal(node);
};

/** Disconnects the primary from the operators only. */
export const cutFromOperators: Fault = ({ lab, primary }) =>
  filter(lab, primary, [
    `OUTPUT -p tcp --dport ${OPERATOR_PORT}`,
    `INPUT -p tcp --sport ${OPERATOR_PORT}`,
  ]);

/** Disconnects the primary from its standbys. The operators can still reach all servers. */
export const cutFromStandbys: Fault = ({ lab, primary, standbys }) =>
  filter(lab, primary, bothWays(standbys.flatMap(({ addresses }) => addresses)));

/** Like `cutFromStandbys`, but also affects standbys that restart with a new address. */
export const cutFromClusterNetwork: Fault = ({ lab, primary }) =>
  filter(lab, primary, bothWays([SUBNET]));

/** Disconnects the primary from the operators and standbys, but not from clients. */
export const cutFromOperatorsAndStandbys: Fault = async (scene) => {
  const heals = await Promise.all([cutFromOperators(scene), cutFromStandbys(scene)]);
  return async () => {
    for (const heal of heals) await heal?.();
  };
};

/** Blocks only the Swarm management traffic between the nodes. */
export const cutManagers: Fault = async ({ lab }) => {
  const rules = ['INPUT', 'OUTPUT'].flatMap((chain) =>
    ['--dport', '--sport'].map((side) => `${chain} -p tcp ${side} ${swarmPort} -j DROP`),
  );
  const change = (how: '-I' | '-D') =>
    Promise.all(
      lab
        .nodes()
        .map((node) =>
          inNode(lab, node, rules.map((rule) => `iptables -w ${how} ${rule}`).join('\n')),
        ),
    );
  await change('-I');
  return async () => {
    await change('-D');
  };
};

/** Blocks replication, so that the standbys fall further and further behind. */
export const stopReplication: Fault = async ({ lab, standbys }) => {
  const rules = [`OUTPUT -p tcp --dport ${POSTGRES_PORT}`, `INPUT -p tcp --sport ${POSTGRES_PORT}`];
  const heals = await Promise.all(standbys.map((standby) => filter(lab, standby, rules)));
  return async () => {
    for (const heal of heals) await heal();
  };
};

// ── disks ────────────────────────────────────────────────────────────────────────────────────

/** Fills the primary's data volume, which is on a separate file system. */
export const fillVolume: Fault = ({ lab, primary: { node } }) => fill(lab, node, smallVolume);

/** Fills the primary's archive volume. */
export const fillArchive: Fault = ({ lab, primary: { node } }) => fill(lab, node, smallArchive);

/** Throttles the disk writes of the primary's container. */
export const slowDisk: Fault = async ({ lab, primary: { node, managerPid } }) => {
  const limit = (writes: number): string => `
    device=$(stat -c %d /var/lib/docker); device=$((device >> 8)):$((device & 255))
    group=$(sed -n 's/^[0-9]*:blkio://p' /proc/${managerPid}/cgroup)
    v1=/sys/fs/cgroup/blkio$group/blkio.throttle.write_iops_device
    v2=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/${managerPid}/cgroup)/io.max
    if [ -f "$v1" ]; then echo "$device ${writes}" > "$v1"
    else echo "$device wiops=${writes === 0 ? 'max' : writes}" > "$v2"; fi`;
  await inNode(lab, node, limit(writesPerSecond));
  // Ignore a failure, because the cgroup disappears if the container exits.
  return async () => {
    await lab.exec(node, ['sh', '-c', limit(0)]);
  };
};

// ── helpers ──────────────────────────────────────────────────────────────────────────────────

/** Runs a script on a node; it must succeed. */
export async function inNode(lab: Lab, node: string, script: string): Promise<void> {
  const { code, stderr } = await lab.exec(node, ['sh', '-ec', script]);
  if (code !== 0) throw new Error(`command failed on ${node}: ${script}: ${stderr}`);
}

const signal = (lab: Lab, node: string, name: string, pid: number): Promise<void> =>
  inNode(lab, node, `kill -${name} ${pid}`);

/** Fills a file system. The write is expected to fail when no space is left. */
async function fill(lab: Lab, node: string, folder: string): Promise<Heal> {
  const filler = `${folder}/filler`;
  await inNode(lab, node, `cat /dev/zero > ${filler} 2> /dev/null || test -s ${filler}`);
  return () => inNode(lab, node, `rm ${filler}`);
}

async function cutAll(
  lab: Lab,
  node: string,
  others: readonly string[],
  cut: (other: string) => Promise<void>,
): Promise<Heal> {
  await Promise.all(others.map(cut));
  return () => lab.heal(node);
}

/** Drops packets in one container's network namespace. The rules disappear with the container. */
async function filter(lab: Lab, at: Actor, rules: readonly string[]): Promise<Heal> {
  const tables = `nsenter --net=/proc/${at.managerPid}/ns/net iptables -w`;
  const change = (how: '-I' | '-D'): string =>
    rules.map((rule) => `${tables} ${how} ${rule} -j DROP`).join('\n');
  await inNode(lab, at.node, change('-I'));
  return async () => {
    await waitFor(`the packet filter on ${at.server} to be removed`, 10_000, async () => {
      const { code, stderr } = await lab.exec(at.node, ['sh', '-ec', change('-D')]);
      return code === 0 || stderr.includes('No such file') ? true : undefined;
    });
  };
}

const bothWays = (addresses: readonly string[]): string[] =>
  addresses.flatMap((address) => [`OUTPUT -d ${address}`, `INPUT -s ${address}`]);
