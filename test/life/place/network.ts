/** Host names and loopback addresses of one life. peers.cjs is the counterpart in the containers. */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The host of the bucket and the publisher. Specs and catalogs store its name and ports, so these are
 * constant, and each life resolves the name to a different address.
 */
export const EXTERNAL = { host: 'external.test', bucketPort: 32_761, publisherPort: 32_762 };

export class Network {
  readonly externalAddress: string;
  /** The containers' `/etc/hosts`. */
  readonly hosts: string;
  /** Contains one file per server, with its current address. */
  readonly folder: string;
  readonly #servers: readonly string[];
  #assigned = 0;

  /** `port` is any port reserved for this life; it makes the external address unique. */
  constructor(root: string, servers: readonly string[], port: number) {
    this.externalAddress = `127.78.${Math.floor(port / 256)}.${port % 256}`;
    this.hosts = join(root, 'hosts');
    this.folder = join(root, 'addresses');
    this.#servers = servers;
    mkdirSync(this.folder);
    writeFileSync(
      this.hosts,
      `127.0.0.1 localhost ${servers.join(' ')}\n${this.externalAddress} ${EXTERNAL.host}\n`,
    );
  }

  addressOf(server: string): string {
    return readFileSync(join(this.folder, server), 'utf8');
  }

  /** Assigns a new address to a server whose container is about to start. */
  assign(server: string): string {
    this.#assigned = (this.#assigned % 254) + 1;
    const address = `127.77.${this.#servers.indexOf(server)}.${this.#assigned}`;
    const file = join(this.folder, server);
    writeFileSync(`${file}.new`, address);
    renameSync(`${file}.new`, file);
    return address;
  }
}
