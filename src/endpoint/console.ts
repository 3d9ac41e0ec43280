/**
 * Connects to PgBouncer's admin console over its Unix socket, where the operating system user that
 * runs PgBouncer needs no password.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'pg';
import { type PoolRow } from '../core/swarm/endpoint/pools';

export interface PgBouncerConsoleAddress {
  readonly directory: string;
  readonly port: number;
}

const CONNECT_MAX_MS = 2000;
const POLL_MS = 2;

export async function openAdminConsole({
  directory,
  port,
}: PgBouncerConsoleAddress): Promise<Client> {
  const client = new Client({
    host: directory,
    port,
    user: 'pgbouncer',
    database: 'pgbouncer',
    connectionTimeoutMillis: CONNECT_MAX_MS,
  });
  // Callers see connection errors as failed queries.
  client.on('error', () => undefined);
  await client.connect();
  return client;
}

export const showPools = async (admin: Client): Promise<readonly PoolRow[]> =>
  (await admin.query<PoolRow>('SHOW POOLS')).rows;

/** Returns false if the condition is still false after the timeout. */
export async function pollUntil(
  condition: () => Promise<boolean>,
  timeoutMs: number,
): Promise<boolean> {
  const deadlineMs = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() > deadlineMs) return false;
    await sleep(POLL_MS);
  }
  return true;
}
