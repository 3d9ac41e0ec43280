/**
 * Makes pg_dump lock tables before it takes its snapshot, for which it has no option. A second session
 * cannot hold the locks instead: a TRUNCATE would wait for that session, and pg_dump would queue behind
 * the TRUNCATE. pg_dump therefore connects through a relay, which extends one of its statements.
 */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { Transform } from 'node:stream';
import { type LocalPostgresAddress } from './local-connection';

/** Neither this statement of pg_dump nor LOCK takes a snapshot. */
const SET_ISOLATION = 'SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY';

export interface LockingRelay {
  readonly socketDirectory: string;
  /** False if the statement was not recognized, so that pg_dump runs as it would without the relay. */
  readonly hasLocked: () => boolean;
}

/** `bytes` is a Latin-1 string (manual: "Message Formats", Query). */
function encodeQuery(bytes: string): Buffer {
  const message = Buffer.from(`Q\0\0\0\0${bytes}\0`, 'latin1');
  message.writeInt32BE(message.length - 1, 1);
  return message;
}

/** `lockSql` is a string of bytes in the dump's encoding. */
export async function withEarlyLocks(
  address: LocalPostgresAddress,
  lockSql: string,
  run: (relay: LockingRelay) => Promise<void>,
): Promise<void> {
  const [file, expected] = [`.s.PGSQL.${address.port}`, encodeQuery(SET_ISOLATION)];
  const sockets: Socket[] = [];
  let hasLocked = false;
  const server = createServer((client) => {
    // The later connections belong to parallel workers, which must not wait for locks.
    const isLeader = sockets.length === 0;
    const backend = connect(join(address.socketDirectory, file));
    sockets.push(client, backend);
    const extend = new Transform({
      transform: (chunk: Buffer, _, done) => {
        const isDue = isLeader && chunk.equals(expected);
        hasLocked ||= isDue;
        done(null, isDue ? encodeQuery(`${SET_ISOLATION}; ${lockSql}`) : chunk);
      },
    });
    // pg_dump reports a lost connection.
    client.on('error', () => backend.destroy());
    backend.on('error', () => client.end());
    client.pipe(extend).pipe(backend).pipe(client);
  });
  // Only this user can enter the directory, so peer authentication admits no other user.
  const socketDirectory = await mkdtemp(join(address.socketDirectory, 'd'));
  try {
    await once(server.listen(join(socketDirectory, file)), 'listening');
    await run({ socketDirectory, hasLocked: () => hasLocked });
  } finally {
    server.close();
    for (const socket of sockets) socket.destroy();
    await rm(socketDirectory, { recursive: true, force: true });
  }
}
