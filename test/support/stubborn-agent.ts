/**
 * A client that runs on a server's node and writes only to that server, with no statement timeout.
 * It prints one line of JSON per completed write. Times come from the host's monotonic clock, which
 * all containers share.
 *
 * This file must be self-contained, because it is compiled and passed to `node -e`. It needs only
 * Node.js and node-postgres from the image.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, DatabaseError } from 'pg';

/** A write as the agent prints it. */
export interface Line {
  readonly id: number;
  readonly sentAtMs: number;
  readonly endedAtMs: number;
  readonly outcome: 'acknowledged' | 'refused' | 'unknown';
  readonly timeline: number | null;
  readonly problem: string | null;
}

const connectionString = process.env['STUBBORN_URI'] ?? '';
const table = process.env['STUBBORN_TABLE'] ?? '';
const run = process.env['STUBBORN_RUN'] ?? '';
const intervalMs = 5;
const connectTimeoutMs = 1000;
/** The delay avoids flooding a restarting server with connection attempts. */
const reconnectMs = 50;

const text = `insert into ${table} (run, id) values ($1, $2)
  returning left(pg_walfile_name(pg_current_wal_insert_lsn()), 8) as timeline`;

const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

async function connect(): Promise<Client | null> {
  const client = new Client({ connectionString, connectionTimeoutMillis: connectTimeoutMs });
  client.on('error', () => undefined); // The next query reports the error.
  try {
    await client.connect();
    return client;
  } catch {
    return null;
  }
}

async function write(client: Client, id: number): Promise<Line> {
  const sentAtMs = nowMs();
  try {
    const { rows } = await client.query<{ timeline: string }>(text, [run, id]);
    const timeline = Number.parseInt(rows[0]?.timeline ?? '', 16);
    return { id, sentAtMs, endedAtMs: nowMs(), outcome: 'acknowledged', timeline, problem: null };
  } catch (error) {
    // Only severity ERROR proves that nothing was committed. FATAL can occur after the commit.
    const isRefusal = error instanceof DatabaseError && error.severity === 'ERROR';
    const outcome = isRefusal ? 'refused' : 'unknown';
    const problem = (error as Error).message;
    return { id, sentAtMs, endedAtMs: nowMs(), outcome, timeline: null, problem };
  }
}

async function main(): Promise<void> {
  let client: Client | null = null;
  for (let id = 1; ;) {
    client ??= await connect();
    if (client !== null) {
      const line = await write(client, id);
      id += 1;
      process.stdout.write(`${JSON.stringify(line)}\n`);
      if (line.outcome === 'unknown') {
        void client.end().catch(() => undefined);
        client = null;
      }
    }
    await sleep(client === null ? reconnectMs : intervalMs);
  }
}

process.stdin.resume().on('end', () => process.exit());
void main();
