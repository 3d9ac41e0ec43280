/** Forms a Swarm in which every lab node is a manager, and reads its state. */
import { docker, tryDocker, type Docker } from './docker';
import { apiPort, type LabNode } from './nodes';
import { LabError, waitFor } from './shell';

const answerMaxMs = 5000;
const readyMaxMs = 60_000;
const joinAttemptsMax = 5;

/** A row of `docker node ls`. */
export interface SwarmNode {
  readonly hostname: string;
  readonly state: string;
  /** Leader, Reachable or Unreachable. */
  readonly manager: string;
}

/** The daemon inside a node. */
export function daemonOf(node: LabNode): Docker {
  return { host: `tcp://${node.address}:${apiPort}` };
}

/** Waits until the node's daemon responds. */
export async function waitForDaemon(node: LabNode): Promise<void> {
  await waitFor(`the Docker daemon of ${node.name} at ${node.address}`, readyMaxMs, async () =>
    (await membership(node)) === null ? undefined : true,
  );
}

/** Joins all nodes into one Swarm, skipping existing members. */
export async function formSwarm(nodes: readonly LabNode[]): Promise<void> {
  const states = await Promise.all(nodes.map(membership));
  const member = nodes.find((_, index) => states[index] === 'active') ?? nodes[0];
  if (member === undefined) throw new LabError('A lab needs at least one node.');
  if (!states.includes('active')) {
    await docker(daemonOf(member), ['swarm', 'init', '--advertise-addr', member.address]);
  }
  // Raft may hold a new election after a node or network recovers.
  const token = await waitFor('the Swarm to have a leader', readyMaxMs, async () => {
    const ask = ['swarm', 'join-token', '--quiet', 'manager'];
    const { code, stdout } = await tryDocker(daemonOf(member), ask);
    return code === 0 ? stdout.trim() : undefined;
  });
  for (const [index, node] of nodes.entries()) {
    if (node !== member && states[index] !== 'active') await join(node, member, token);
  }
  await waitUntilReady(nodes);
}

async function join(node: LabNode, member: LabNode, token: string): Promise<void> {
  const args = ['swarm', 'join', '--token', token, '--advertise-addr', node.address];
  for (let left = joinAttemptsMax; ; left -= 1) {
    const result = await tryDocker(daemonOf(node), [...args, member.address]);
    if (result.code === 0 || result.stderr.includes('already part of a swarm')) return;
    if (left === 1) {
      throw new LabError(
        `${node.name} could not join the Swarm of ${member.name}: ${result.stderr}`,
      );
    }
  }
}

/** Waits until every node is ready and every manager reachable. */
export async function waitUntilReady(nodes: readonly LabNode[]): Promise<void> {
  const names = nodes.map((node) => node.name).join(', ');
  await waitFor(`${names} to be ready in the Swarm`, readyMaxMs, async () => {
    const manager = await answeringManager(nodes);
    const rows = manager === null ? [] : await swarmNodes(manager);
    const good = rows.filter(
      (row) => row.state === 'Ready' && /Leader|Reachable/.test(row.manager),
    );
    return good.length >= nodes.length ? true : undefined;
  });
}

/** Lists the nodes that are not ready. Returns all nodes if the Swarm has no leader. */
export async function absentNodes(nodes: readonly LabNode[]): Promise<readonly LabNode[]> {
  const manager = await answeringManager(nodes);
  const rows = manager === null ? [] : await swarmNodes(manager);
  const ready = rows.filter(({ state }) => state === 'Ready').map(({ hostname }) => hostname);
  return nodes.filter(({ name }) => !ready.includes(name));
}

/** Returns a reachable manager, or null if there is none. */
export async function answeringManager(nodes: readonly LabNode[]): Promise<LabNode | null> {
  const asked = nodes.map(async (node) => {
    if ((await swarmNodes(node)).length === 0) throw new Error(`${node.name} did not respond`);
    return node;
  });
  return Promise.any(asked).catch(() => null);
}

/** Lists the nodes that a manager reports. The list is empty if the manager does not respond. */
export async function swarmNodes(manager: LabNode): Promise<SwarmNode[]> {
  const format = '{{.Hostname}}|{{.Status}}|{{.ManagerStatus}}';
  const result = await tryDocker(daemonOf(manager), ['node', 'ls', '--format', format], {
    timeoutMs: answerMaxMs,
  });
  const lines = result.code === 0 ? result.stdout.split('\n').filter(Boolean) : [];
  return lines.map((line) => {
    const [hostname = '', state = '', managerState = ''] = line.split('|');
    return { hostname, state, manager: managerState };
  });
}

/** Returns the node's own Swarm state, such as `active`, or null if it does not respond. */
async function membership(node: LabNode): Promise<string | null> {
  const args = ['info', '--format', '{{.Swarm.LocalNodeState}}'];
  const result = await tryDocker(daemonOf(node), args, { timeoutMs: answerMaxMs });
  const state = result.stdout.trim();
  return result.code === 0 && state !== '' ? state : null;
}
