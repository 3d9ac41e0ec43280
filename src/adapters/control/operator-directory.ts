/** Resolves the addresses of all operators. The client finds the leader by contacting them. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { resultWithin } from '../timeout';
import { queryDns, type HostResolver } from './dns';

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/**
 * How long addresses are cached. The time is short because the set of operators changes as nodes
 * join and leave.
 */
const CACHE_TTL_MS = 3000;
const RESOLVE_TIMEOUT_MS = 1000;
/** The DNS lookup timeout, which prevents a hung lookup from blocking subsequent lookups. */
const LOOKUP_TIMEOUT_MS = 2500;

export class OperatorDirectory {
  readonly #names: readonly HostPort[];
  readonly #resolve: HostResolver;
  #known: readonly HostPort[] = [];
  #lookedUpAtMs = -Infinity;
  #lookup: Promise<void> | null = null;

  /** `names` is a host name or a comma-separated list of `host:port` pairs. */
  constructor(names: string, defaultPort: number, resolve: HostResolver = resolveName) {
    this.#names = names.split(',').map((name) => parseHostPort(name.trim(), defaultPort));
    this.#resolve = resolve;
  }

  /**
   * Returns the cached addresses and refreshes them in the background, so that DNS does not delay a
   * heartbeat. Waits for the lookup only if the cache is empty.
   */
  async endpoints(): Promise<readonly HostPort[]> {
    if (performance.now() - this.#lookedUpAtMs > CACHE_TTL_MS) {
      this.#lookup ??= this.#refresh().finally(() => {
        this.#lookup = null;
      });
      if (this.#known.length === 0) await this.#lookup;
    }
    return this.#known;
  }

  async #refresh(): Promise<void> {
    const found = await Promise.all(this.#names.map((name) => this.#resolveAddresses(name)));
    this.#lookedUpAtMs = performance.now();
    // Keep the cached addresses if DNS fails.
    if (found.flat().length > 0) this.#known = found.flat();
  }

  async #resolveAddresses({ host, port }: HostPort): Promise<readonly HostPort[]> {
    if (isIP(host) !== 0) return [{ host, port }];
    const addresses = await resultWithin(LOOKUP_TIMEOUT_MS, this.#resolve(host), []);
    return addresses.toSorted().map((address) => ({ host: address, port }));
  }
}

/**
 * Resolves a host name by querying DNS directly. The system resolver blocks a thread, so it is used
 * only as a fallback for names in /etc/hosts.
 */
async function resolveName(host: string): Promise<readonly string[]> {
  return queryDns(host, RESOLVE_TIMEOUT_MS).catch(async () => {
    // The name does not resolve if no operator is running. Return an empty list, which the control
    // client reports as an error.
    const found = await lookup(host, { all: true, family: 4 }).catch(() => []);
    return found.map(({ address }) => address);
  });
}

/** Parses an address of the form `host` or `host:port`. */
export function parseHostPort(text: string, defaultPort: number): HostPort {
  const [host = '', port] = text.split(':');
  return { host, port: port === undefined ? defaultPort : Number(port) };
}

export const isSameHostPort = (a: HostPort, b: HostPort): boolean =>
  a.host === b.host && a.port === b.port;
