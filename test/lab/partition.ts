/**
 * Creates and repairs network partitions. Full isolation disconnects the node from the network. A
 * partition between two nodes uses packet filters, which affect the daemon, overlay traffic and
 * published ports. The filters are in the node's network namespace and disappear when it stops.
 */
import { docker, tryDocker, type Docker } from './docker';

const chain = 'LAB-CUT';
// raw/PREROUTING and mangle/POSTROUTING see all packets, including those forwarded to containers.
const incoming = { table: 'raw', hook: 'PREROUTING', flag: '-s' };
const outgoing = { table: 'mangle', hook: 'POSTROUTING', flag: '-d' };

/** A node's network attachment. */
export interface Port {
  readonly container: string;
  readonly network: string;
  readonly address: string;
}

/** Disconnects the node from the network. */
export async function unplug(daemon: Docker, port: Port): Promise<void> {
  if (!(await isPlugged(daemon, port))) return;
  await docker(daemon, ['network', 'disconnect', '--force', port.network, port.container]);
}

/** Reconnects the node with its previous address. */
export async function plug(daemon: Docker, port: Port): Promise<void> {
  if (await isPlugged(daemon, port)) return;
  await docker(daemon, ['network', 'connect', '--ip', port.address, port.network, port.container]);
}

/** Whether the node is on the network. */
export async function isPlugged(daemon: Docker, port: Port): Promise<boolean> {
  const format = '{{json .NetworkSettings.Networks}}';
  const networks = await docker(daemon, ['inspect', '--format', format, port.container]);
  return port.network in (JSON.parse(networks) as object);
}

/** Drops the node's packets to an address and, unless `oneWay` is set, from that address. */
export async function block(
  daemon: Docker,
  container: string,
  cut: { readonly peer: string; readonly oneWay: boolean },
): Promise<void> {
  for (const side of cut.oneWay ? [outgoing] : [outgoing, incoming]) {
    await append(daemon, container, side, [side.flag, cut.peer, '-j', 'DROP']);
  }
}

/** Drops the VXLAN packets that the node sends to an address, while Swarm stays healthy. */
export async function blockOverlay(
  daemon: Docker,
  container: string,
  cut: { readonly peer: string; readonly isLargeOnly: boolean },
): Promise<void> {
  const size = cut.isLargeOnly ? ['-m', 'length', '--length', '1401:65535'] : [];
  const rule = ['-d', cut.peer, '-p', 'udp', '--dport', '4789', ...size, '-j', 'DROP'];
  await append(daemon, container, outgoing, rule);
}

async function append(
  daemon: Docker,
  container: string,
  { table, hook }: typeof outgoing,
  rule: readonly string[],
): Promise<void> {
  await tables(daemon, container, [table, '-N', chain]);
  if ((await tables(daemon, container, [table, '-C', hook, '-j', chain])) !== 0) {
    await mustTables(daemon, container, [table, '-I', hook, '-j', chain]);
  }
  if ((await tables(daemon, container, [table, '-C', chain, ...rule])) !== 0) {
    await mustTables(daemon, container, [table, '-A', chain, ...rule]);
  }
}

/** Removes the node's filters for one address, or all its filters if no address is given. */
export async function unblock(daemon: Docker, container: string, peer?: string): Promise<void> {
  for (const { table } of [outgoing, incoming]) {
    for (const rule of await listRules(daemon, container, table)) {
      if (peer !== undefined && !rule.includes(`${peer}/32`)) continue;
      await mustTables(daemon, container, [table, '-D', chain, ...rule]);
    }
  }
}

/** Returns no rules if the chain does not exist. */
async function listRules(daemon: Docker, container: string, table: string): Promise<string[][]> {
  const argv = ['exec', container, 'iptables', '-w', '-t', table, '-S', chain];
  const lines = (await tryDocker(daemon, argv)).stdout.split('\n');
  return lines.filter((line) => line.startsWith('-A')).map((line) => line.split(' ').slice(2));
}

/** Lists the addresses that the node's filters block. */
export async function blockedPeers(daemon: Docker, container: string): Promise<string[]> {
  const peers = new Set<string>();
  for (const { table } of [outgoing, incoming]) {
    const listed = (await listRules(daemon, container, table)).flat().join(' ');
    for (const match of listed.matchAll(/-[sd] ([\d.]+)/g)) peers.add(match[1] ?? '');
  }
  return [...peers].sort();
}

async function tables(daemon: Docker, container: string, args: string[]): Promise<number> {
  return (await tryDocker(daemon, ['exec', container, 'iptables', '-w', '-t', ...args])).code;
}

async function mustTables(daemon: Docker, container: string, args: string[]): Promise<void> {
  await docker(daemon, ['exec', container, 'iptables', '-w', '-t', ...args]);
}
