/** Tracks the limits that the endpoint has written to PgBouncer's configuration. */
import {
  findOverLimit,
  MIN_DATABASE_LIMIT,
  rebalance,
  type DatabaseLimits,
  type DatabaseUsage,
} from '../core/swarm/endpoint/budget';
import { type PoolerLimits } from '../core/swarm/endpoint/pgbouncer';
import { type ServerRoutingReport } from '../core/swarm/endpoint/route';
import { type EndpointNeighbors } from '../core/swarm/endpoint/status';

/**
 * Unused entries are kept up to this number, because removing an entry disconnects a client that
 * has just connected to its database.
 */
const MAX_DATABASE_ENTRIES = 1000;

export class PoolLimits {
  #neighbors: EndpointNeighbors = { peers: [], sharedConnections: 0 };
  #databases: DatabaseLimits = new Map();
  #overLimit: readonly string[] = [];
  readonly #roles = new Map<string, number>();

  setNeighbors(neighbors: EndpointNeighbors): void {
    this.#neighbors = neighbors;
  }

  /** The endpoint's share of the server, less its part of what the other kind of endpoint uses. */
  budget({ settings }: ServerRoutingReport): number {
    const { peers, sharedConnections } = this.#neighbors;
    const shared = Math.ceil(sharedConnections / Math.max(peers.length, 1));
    return Math.max(settings.connectionsMax - shared, MIN_DATABASE_LIMIT);
  }

  /** Adjusts the limits to a measurement that was taken under the current limits. */
  update(
    server: ServerRoutingReport,
    usage: ReadonlyMap<string, DatabaseUsage>,
    hasClients: (database: string) => boolean,
  ): void {
    const { databaseCount = 1, databaseLimits = {} } = server.settings;
    const caps = new Map(Object.entries(databaseLimits));
    const next = rebalance(this.#databases, {
      budget: this.budget(server),
      databaseCount,
      caps,
      usage,
    });
    const isKept = (name: string): boolean =>
      next.size <= MAX_DATABASE_ENTRIES || usage.has(name) || hasClients(name);
    this.#databases = new Map([...next].filter(([name]) => isKept(name)));
    this.#overLimit = findOverLimit(this.#databases, usage);
  }

  /** Returns the limits to write for a route to `server`. */
  forServer(server: ServerRoutingReport | undefined): PoolerLimits {
    // PgBouncer remembers the limit of a role that is removed from its file, so reset it explicitly.
    for (const role of this.#roles.keys()) this.#roles.set(role, 0);
    for (const [role, limit] of Object.entries(server?.settings.roleLimits ?? {})) {
      this.#roles.set(role, limit);
    }
    const { peers } = this.#neighbors;
    return { databases: this.#databases, overLimit: this.#overLimit, roles: this.#roles, peers };
  }
}
