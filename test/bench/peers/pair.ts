/**
 * Runs two PostgreSQL servers in one container, managed by a different tool for comparison. Each
 * tool's folder defines an image whose `pair` script sets up the servers, switches over, kills the
 * primary or rejoins it.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { Client, type ClientConfig } from 'pg';
import { docker, tryDocker } from '../../lab/docker';
import { buildImage } from '../../lab/images';
import { step } from '../../lab/progress';
import { waitFor } from '../../lab/shell';
import { type Place } from '../load';
import { type Host } from '../idle';

export type Tool = 'patroni' | 'repmgr';

/** The user and database for connections from outside the container. */
const owners: Readonly<Record<Tool, { readonly user: string; readonly database: string }>> = {
  patroni: { user: 'postgres', database: 'postgres' },
  repmgr: { user: 'app', database: 'app' },
};
const patienceMs = 180_000;

export class PeerPair {
  /** A URI that always connects to the current primary. */
  readonly uri: string;
  readonly #place: Place;
  readonly #container: string;
  readonly #servers: readonly ClientConfig[];

  private constructor(place: Place, container: string, servers: readonly ClientConfig[]) {
    this.#place = place;
    this.#container = container;
    this.#servers = servers;
    const { user, password, database } = servers[0] ?? {};
    const hosts = servers.map(({ host, port }) => `${host}:${port}`).join(',');
    const parameters = 'target_session_attrs=read-write&connect_timeout=2';
    this.uri = `postgresql://${user}:${password as string}@${hosts}/${database}?${parameters}`;
  }

  /** Builds the image, and waits until the standby streams. */
  static async start(place: Place, tool: Tool): Promise<PeerPair> {
    const image = `pgswarm-bench-${tool}`;
    await step(`building an image with ${tool}`, () =>
      buildImage(place.daemon, { tag: image, base: place.image, context: join(__dirname, tool) }),
    );
    const container = `${image}-${process.pid}`;
    const password = randomBytes(12).toString('hex');
    await docker(place.daemon, [
      ...['run', '--detach', '--name', container, '--network', place.network],
      ...['--volume', '/var/lib/pgswarm/data', '--env', `BENCH_PASSWORD=${password}`, image],
    ]);
    const format = `{{(index .NetworkSettings.Networks "${place.network}").IPAddress}}`;
    const address = await docker(place.daemon, ['inspect', '--format', format, container]);
    const server = { host: address, password, ...owners[tool], connectionTimeoutMillis: 2_000 };
    const servers = [5431, 5432].map((port) => ({ ...server, port }));
    const pair = new PeerPair(place, container, servers);
    try {
      await pair.#settled();
      return pair;
    } catch (error) {
      console.error((await tryDocker(place.daemon, ['logs', '--tail', '40', container])).stderr);
      await pair.remove();
      throw error;
    }
  }

  /** Resolves when the old primary streams from the new one. */
  async switchOver(isOver: Promise<unknown>): Promise<void> {
    await this.#pair('switchover');
    await isOver;
    await this.#settled();
  }

  /** Kills PostgreSQL and its managing tool together, and restarts them after the failover. */
  async killPrimary(isOver: Promise<unknown>): Promise<void> {
    await this.#pair('kill');
    await isOver;
    await this.#pair('back');
    await this.#settled();
  }

  get host(): Host {
    const exec = ['exec', this.#container];
    return {
      node: this.#container,
      run: (command) => docker(this.#place.daemon, [...exec, ...command]),
    };
  }

  async remove(): Promise<void> {
    await tryDocker(this.#place.daemon, ['rm', '--force', '--volumes', this.#container]);
  }

  async #settled(): Promise<void> {
    await waitFor('the standby to stream', patienceMs, () => this.#streams());
  }

  /** Checks both servers, because either may be the primary. */
  async #streams(): Promise<true | undefined> {
    for (const server of this.#servers) {
      const client = new Client(server);
      client.on('error', () => undefined);
      try {
        await client.connect();
        const { rows } = await client.query(
          // Filter by name, because a base backup also streams WAL.
          "select from pg_stat_replication where state = 'streaming' and application_name in ('p1', 'p2')",
        );
        if (rows.length > 0) return true;
      } catch {
        // The server is not ready yet.
      } finally {
        await client.end().catch(() => undefined);
      }
    }
    return undefined;
  }

  async #pair(command: string): Promise<void> {
    await docker(this.#place.daemon, ['exec', this.#container, 'pair', command]);
  }
}
