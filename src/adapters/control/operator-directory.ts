/** Resolves the addresses of all operators. The operators themselves report which one leads. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { askNameServer, type Resolve } from './name-server';

export interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/** Cache lifetime for addresses. The set of operators changes as nodes join and leave. */
const FRESH_MS = 3000;
const RESOLVE_TIMEOUT_MS = 1000;
/** A hanging lookup is abandoned after this time, so that it does not block the next one. */
const LOOKUP_TIMEOUT_MS = 2500;

export class OperatorDirectory {
  readonly #names: readonly Endpoint[];
  readonly #resolve: Resolve;
  #known: readonly Endpoint[] = [];
  #lookedUpAtMs = -Infinity;
  #lookup: Promise<void> | null = null;

  /** `names` is a host name or a comma-separated list of `host:port` pairs. */
  constructor(names: string, defaultPort: number, resolve: Resolve = resolveName) {
    this.#names = names.split(',').map((name) => parseEndpoint(name.trim(), defaultPort));
    this.#resolve = resolve;
  }

  /**
   * Returns the cached addresses and refreshes them in the background, so that DNS does not delay a
   * heartbeat. Waits for the lookup only if the cache is empty.
   */
  async endpoints(): Promise<readonly Endpoint[]> {
    if (performance.now() - this.#lookedUpAtMs > FRESH_MS) {
      this.#lookup ??= this.#refresh().finally(() => {
        this.#lookup = null;
      });
      if (this.#known.length === 0) await this.#lookup;
    }
    return this.#known;
  }

  async #refresh(): Promise<void> {
    const found = await Promise.all(this.#names.map((name) => this.#endpointsOf(name)));
    this.#lookedUpAtMs = performance.now();
    // Keep the cached addresses if DNS fails.
    if (found.flat().length > 0) this.#known = found.flat();
  }

  async #endpointsOf({ host, port }: Endpoint): Promise<readonly Endpoint[]> {
    if (isIP(host) !== 0) return [{ host, port }];
    const addresses = await within(LOOKUP_TIMEOUT_MS, this.#resolve(host));
    return addresses.toSorted().map((address) => ({ host: address, port }));
  }
}

/** Tries DNS first. The system resolver blocks a thread and is only a fallback for /etc/hosts. */
async function resolveName(host: string): Promise<readonly string[]> {
  return askNameServer(host, RESOLVE_TIMEOUT_MS).catch(async () => {
    // The name does not resolve while no operator runs. The client reports an empty list.
    const found = await lookup(host, { all: true, family: 4 }).catch(() => []);
    return found.map(({ address }) => address);
  });
}

/** Returns the result of `work`, or an empty list on timeout. */
async function within(
  timeoutMs: number,
  work: Promise<readonly string[]>,
): Promise<readonly string[]> {
  let timer: NodeJS.Timeout | undefined;
  const silence = new Promise<readonly string[]>((resolve) => {
    timer = setTimeout(() => resolve([]), timeoutMs);
  });
  return Promise.race([work, silence]).finally(() => clearTimeout(timer));
}

/** Parses an address of the form `host` or `host:port`. */
export function parseEndpoint(text: string, defaultPort: number): Endpoint {
  const [host = '', port] = text.split(':');
  return { host, port: port === undefined ? defaultPort : Number(port) };
}

export const sameEndpoint = (a: Endpoint, b: Endpoint): boolean =>
  a.host === b.host && a.port === b.port;
