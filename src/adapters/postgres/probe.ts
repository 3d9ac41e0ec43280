/** Checks that the postmaster takes new connections, without a login, a session or a log entry. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { type UnansweredProbe } from '../../core/databases/activity/hang';
import { type LocalPostgresAddress } from './local-connection';
import { readProcessFile } from './processes';
import { createClearableTimeoutSignal } from '../timeout';

/** The message `SSLRequest`. A new backend answers it even if every connection slot is in use. */
const SSL_REQUEST = Buffer.from('0000000804d2162f', 'hex');
/**
 * The message `GSSENCRequest`. Over TCP, a server that has agreed to TLS logs the end of the
 * connection as an error, which it does not do after this request.
 */
const GSSENC_REQUEST = Buffer.from('0000000804d21630', 'hex');

/** Returns false if there is no answer in time, or if the queue of new connections is full. */
export async function answersConnections(
  { socketDirectory, port }: LocalPostgresAddress,
  timeoutMs: number,
): Promise<boolean> {
  const socket = connect(join(socketDirectory, `.s.PGSQL.${port}`));
  return await reactsTo(SSL_REQUEST, socket, timeoutMs);
}

/** Like `answersConnections`, for a server or proxy whose `host` may also be a socket directory. */
export async function answersAt(host: string, port: number, timeoutMs: number): Promise<boolean> {
  if (host.startsWith('/')) {
    return await answersConnections({ socketDirectory: host, port }, timeoutMs);
  }
  return await reactsTo(GSSENC_REQUEST, connect(port, host), timeoutMs);
}

/** Closing the connection is also a reaction. HAProxy does that to addresses that it does not admit. */
async function reactsTo(request: Buffer, socket: Socket, timeoutMs: number): Promise<boolean> {
  const { signal, clear } = createClearableTimeoutSignal(timeoutMs, []);
  try {
    socket.write(request);
    await once(socket, 'readable', { signal });
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ECONNRESET' || code === 'EPIPE') return true;
    if (signal.aborted || code === 'EAGAIN') return false;
    throw error;
  } finally {
    clear();
    socket.destroy();
  }
}

/** The state is empty if the process has exited. */
export async function readScheduling(pid: number): Promise<UnansweredProbe> {
  const status = await readProcessFile(pid, 'status');
  const counts = [...status.matchAll(/voluntary_ctxt_switches:\s+(\d+)/g)];
  return {
    state: /^State:\s+(\S)/m.exec(status)?.[1] ?? '',
    switches: counts.reduce((sum, [, count]) => sum + Number(count), 0),
  };
}
