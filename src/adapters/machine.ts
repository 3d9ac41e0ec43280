/** Reads a node's MTU and disk usage, which can only be measured on the node itself. */
import { readFile, statfs } from 'node:fs/promises';
import { hostname, networkInterfaces } from 'node:os';
import { type HostDiagnostics } from '../core/reporting/doctor/diagnostics';

export interface HostInspectionOptions {
  readonly hostname: string;
  /** The node's address in the Swarm. */
  readonly address: string;
  /** Docker's data directory on the node. */
  readonly folder: string;
}

/**
 * Inspects the local machine. Returns null if this process runs in a container or on a machine
 * other than `node`, because it cannot see the node's interfaces and directories from there.
 */
export async function inspectLocalHost(
  node: HostInspectionOptions,
): Promise<HostDiagnostics | null> {
  const name = findInterface(node.address);
  if (name === null || hostname() !== node.hostname) return null;
  return { link: await readLinkInfo(name), disk: await readDiskUsage(node.folder) };
}

/** Returns the MTU of the local interface that has the address, or null if it is unknown. */
export async function readMtuOf(address: string): Promise<number | null> {
  const name = findInterface(address);
  return name === null ? null : ((await readLinkInfo(name))?.mtu ?? null);
}

/**
 * Finds the network interface that has the given address. Loopback addresses are ignored because
 * they would match on every machine.
 */
function findInterface(address: string): string | null {
  const found = Object.entries(networkInterfaces()).find(([, all = []]) =>
    all.some((each) => !each.internal && each.address === address),
  );
  return found?.[0] ?? null;
}

/** Reads an interface's MTU from sysfs (Linux: `Documentation/ABI/testing/sysfs-class-net`). */
async function readLinkInfo(name: string): Promise<HostDiagnostics['link']> {
  try {
    const mtu = Number(await readFile(`/sys/class/net/${name}/mtu`, 'utf8'));
    return mtu > 0 ? { name, mtu } : null;
  } catch {
    // The MTU is optional diagnostic data; null means unknown.
    return null;
  }
}

async function readDiskUsage(folder: string): Promise<HostDiagnostics['disk']> {
  try {
    // manifests/pgswarm.sh mounts the machine's files below this directory.
    const root = process.env['PGSWARM_HOST_ROOT'] ?? '';
    const { blocks, bavail, bsize } = await statfs(root + folder);
    return { folder, sizeBytes: blocks * bsize, freeBytes: bavail * bsize };
  } catch {
    // The directory may be inaccessible to this user, so report the disk usage as unknown.
    return null;
  }
}
