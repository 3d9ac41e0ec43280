/** Checks that the postmaster takes new connections, without a login, a session or a log entry. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { type UnansweredProbe } from '../../core/activity/hang';
import { type LocalPostgresAddress } from './local-connection';
import { readProcessFile } from './processes';

/** The message `SSLRequest`. A new backend answers it even if every connection slot is in use. */
const SSL_REQUEST = Buffer.from('0000000804d2162f', 'hex');

/** Returns false if there is no answer in time, or if the queue of new connections is full. */
export async function answersConnections(
  { socketDirectory, port }: LocalPostgresAddress,
  timeoutMs: number,
): Promise<boolean> {
  const socket = connect(join(socketDirectory, `.s.PGSQL.${port}`));
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    socket.write(SSL_REQUEST);
    await once(socket, 'data', { signal });
    return true;
  } catch (error) {
    if (signal.aborted || (error as NodeJS.ErrnoException).code === 'EAGAIN') return false;
    throw error;
  } finally {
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
