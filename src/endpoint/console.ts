/**
 * Connects to PgBouncer's admin console over its Unix socket, where the operating system user that
 * runs PgBouncer needs no password.
 */
import { Client } from 'pg';

export interface PgBouncerConsoleAddress {
  readonly directory: string;
  readonly port: number;
}

const CONNECT_MAX_MS = 2000;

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
