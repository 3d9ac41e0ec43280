/**
 * Clears a physical slot's `xmin` on behalf of a disconnected standby. A slot keeps the `xmin` from
 * its standby's last feedback message. No SQL function can reset this value, and a copy of the slot
 * inherits it. This module therefore sends an empty feedback message over the replication protocol
 * (manual: "Streaming Replication Protocol"). The slot's position and retained WAL are unaffected,
 * even if the operation is interrupted.
 */
import { type Client, type Connection } from 'pg';
import { type LocalPostgresAddress } from './local-connection';
import { disconnect, connectClient } from './session';

const TIMEOUT_MS = 5000;
const REPLY_TIME_AT = 1;
/** Microseconds from the Unix epoch (1970) to the PostgreSQL epoch (2000). */
const EPOCH_US = 946_684_800_000_000n;

/** Builds a hot standby feedback message with no xmin, meaning that no rows need to be retained. */
function buildEmptyFeedback(nowMs: number): Buffer {
  const message = Buffer.alloc(25);
  message.write('h', 'latin1');
  message.writeBigInt64BE(BigInt(nowMs) * 1000n - EPOCH_US, REPLY_TIME_AT);
  return message;
}

/**
 * Clears the `xmin` of the given slots. They must be inactive, because this function briefly
 * acquires each slot.
 */
export async function clearSlotXmins(
  address: LocalPostgresAddress,
  slots: readonly string[],
): Promise<void> {
  const client = await connectClient({
    host: address.socketDirectory,
    port: address.port,
    user: 'postgres',
    application_name: 'pgswarm',
    connectionTimeoutMillis: TIMEOUT_MS,
    query_timeout: TIMEOUT_MS,
    // The spread is required, because the type declarations of pg lack this option.
    ...{ replication: 'true' },
  });
  try {
    for (const slot of slots) await release(client, slot);
  } finally {
    disconnect(client);
  }
}

async function release(client: Client, slot: string): Promise<void> {
  const { rows } = await client.query<{ xlogpos: string }>('IDENTIFY_SYSTEM');
  // pg's type definitions omit the COPY methods of the connection.
  const { connection } = client as Client & { readonly connection: CopyConnection };
  const onReplicationStart = (): void => {
    connection.sendCopyFromChunk(buildEmptyFeedback(Date.now()));
    connection.endCopyFrom();
  };
  connection.once('replicationStart', onReplicationStart);
  try {
    // Start at the end of the WAL so that the server has almost nothing to send.
    await client.query(`START_REPLICATION SLOT ${slot} PHYSICAL ${rows[0]?.xlogpos ?? '0/0'}`);
  } finally {
    connection.off('replicationStart', onReplicationStart);
  }
}

interface CopyConnection extends Connection {
  sendCopyFromChunk(chunk: Buffer): void;
  endCopyFrom(): void;
}
