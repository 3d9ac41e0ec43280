/** Runs clients that write through an endpoint, and verifies that their writes survive. */
import { expect } from 'chai';
import { Client } from 'pg';
import { isSettled } from '../matrix/cluster';
import { PlainClient } from '../support/plain-client';
import { type Deployment } from './deployment';

export interface Writers {
  readonly cluster: string;
  readonly uri: string;
  /** The name of the table to create. */
  readonly table: string;
  readonly count: number;
}

/** Clients pause before retrying, because PgBouncer rejects them until it notices the failure. */
const RETRY_MS = 100;

export type Writing = (clients: readonly PlainClient[]) => Promise<void>;

/** Runs `what` under write load and asserts that no acknowledged row is missing. */
export async function whileClientsWrite(
  deployment: Deployment,
  { cluster, uri, table, count }: Writers,
  what: Writing,
): Promise<readonly PlainClient[]> {
  await deployment.sql(cluster, `create table ${table} (client text, id int)`);
  const clients = Array.from(
    { length: count },
    (_, index) => new PlainClient({ uri, table, name: `c${index}`, retryMs: RETRY_MS }),
  );
  for (const client of clients) client.start();
  try {
    await Promise.all(clients.map(async (client) => await client.untilWritten(10)));
    await what(clients);
    await Promise.all(clients.map(async (client) => await client.untilWritten(10)));
  } finally {
    await Promise.all(clients.map(async (client) => await client.stop()));
  }
  await deployment.until(cluster, 'every standby streaming', isSettled);
  const rows = await deployment.sql(cluster, `select client || ' ' || id from ${table}`);
  const present = new Set(rows.split('\n'));
  const missing = clients.flatMap((client, index) =>
    client.acknowledged.map((id) => `c${index} ${id}`).filter((row) => !present.has(row)),
  );
  expect(missing, 'acknowledged rows that are missing').to.deep.equal([]);
  return clients;
}

/** Runs one query. With `ca`, the connection uses TLS and verifies the server certificate. */
export async function queryOnce(
  connectionString: string,
  query: string,
  ca?: string,
): Promise<unknown> {
  const client = new Client({ connectionString, ...(ca === undefined ? {} : { ssl: { ca } }) });
  await client.connect();
  try {
    return (await client.query(query)).rows;
  } finally {
    await client.end();
  }
}
