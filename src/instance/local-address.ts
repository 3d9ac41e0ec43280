/** Determines the IP address that peers use to connect to this server. */
import { networkInterfaces } from 'node:os';
import { subnetContainsAddress } from '../core/base/subnet';

/**
 * The address is cached because listing network interfaces is expensive and the address changes
 * only when the container is replaced.
 */
const CACHE_TTL_MS = 10_000;

export class LocalAddressResolver {
  readonly #known = new Map<string, { readonly address: string; readonly atMs: number }>();

  /** This container's address in `subnet`, or null if it has none. */
  getAddress(subnet: string): string | null {
    const nowMs = performance.now();
    const known = this.#known.get(subnet);
    if (known !== undefined && nowMs - known.atMs < CACHE_TTL_MS) return known.address;
    const own = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
    const address =
      own.find((each) => subnetContainsAddress(subnet, each.address))?.address ?? null;
    if (address !== null) this.#known.set(subnet, { address, atMs: nowMs });
    return address;
  }
}
