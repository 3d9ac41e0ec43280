/** Finds the address at which peers reach this server. */
import { networkInterfaces } from 'node:os';
import { subnetContainsAddress } from '../core/spec/subnet';

/**
 * Cache lifetime. Listing interfaces for every report is expensive, and the address changes only
 * with the container.
 */
const CACHE_TTL_MS = 10_000;

export class LocalAddressResolver {
  #known: { readonly subnet: string; readonly address: string; readonly atMs: number } | null =
    null;

  /** This container's address in `subnet`, or null if it has none. */
  in(subnet: string): string | null {
    const nowMs = performance.now();
    const known = this.#known;
    if (known?.subnet === subnet && nowMs - known.atMs < CACHE_TTL_MS) return known.address;
    const own = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
    const address =
      own.find((each) => subnetContainsAddress(subnet, each.address))?.address ?? null;
    this.#known = address === null ? null : { subnet, address, atMs: nowMs };
    return address;
  }
}
