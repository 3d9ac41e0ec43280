/**
 * Keeps a pause from causing client errors. PAUSE aborts server logins. PgBouncer records them as
 * failed, and rejects new queries in that pool until a login succeeds, which only a client can
 * trigger (`check_fast_fail`). Clients that are already waiting are not rejected. A database whose
 * login does not finish in time is therefore paused separately, and stays paused until a client is
 * waiting for it.
 */
import { escapeIdentifier, type Client } from 'pg';
import { type Log } from '../adapters/log';
import { databasesInDemand, databasesWithLogins, type PoolRow } from '../core/swarm/endpoint/pools';
import { errorMessage } from '../core/base/errors';
import { openAdminConsole, pollUntil, showPools, type PgBouncerConsoleAddress } from './console';

/** Leaves most of the second that a stopping server waits for open transactions. */
const LOGINS_TIMEOUT_MS = 250;

export class ServerLogins {
  readonly #console: Client;
  readonly #options: PgBouncerConsoleAddress & { readonly log: Log };

  constructor(admin: Client, options: PgBouncerConsoleAddress & { readonly log: Log }) {
    this.#console = admin;
    this.#options = options;
  }

  async areFinished(): Promise<boolean> {
    return databasesWithLogins(await showPools(this.#console)).size === 0;
  }

  async prepareForPause(): Promise<void> {
    if (await pollUntil(async () => await this.areFinished(), LOGINS_TIMEOUT_MS)) return;
    for (const name of databasesWithLogins(await showPools(this.#console))) {
      // The general pause must follow in any case, because the server may be about to stop.
      await this.#pauseDatabase(name).catch((error: unknown) => {
        this.#options.log.warn('Could not pause a database', { error: errorMessage(error) });
      });
    }
  }

  async resumeDatabasesInDemand(pools: readonly PoolRow[]): Promise<void> {
    const inDemand = databasesInDemand(pools);
    if (inDemand.size === 0) return;
    for (const name of await this.#pausedDatabases()) {
      if (inDemand.has(name)) await this.#console.query(`RESUME ${escapeIdentifier(name)}`);
    }
  }

  /** Uses its own connection, because PgBouncer responds only after open transactions finish. */
  async #pauseDatabase(name: string): Promise<void> {
    const connection = await openAdminConsole(this.#options);
    try {
      const response = connection.query(`PAUSE ${escapeIdentifier(name)}`);
      const isPaused = async (): Promise<boolean> => (await this.#pausedDatabases()).includes(name);
      await Promise.race([response, pollUntil(isPaused, LOGINS_TIMEOUT_MS)]);
    } finally {
      await connection.end();
    }
  }

  async #pausedDatabases(): Promise<readonly string[]> {
    const { rows } = await this.#console.query<{ name: string; paused: number }>('SHOW DATABASES');
    return rows.filter(({ paused }) => paused === 1).map(({ name }) => name);
  }
}
