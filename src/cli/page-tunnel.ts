/** Forwards connections from this machine's loopback interface to the web UI. */
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { type Duplex } from 'node:stream';
import { errorMessage } from '../core/base/errors';

const LOOPBACK = '127.0.0.1';
/** Each connection runs a process in the operator's container. A browser opens at most six. */
const CONNECTIONS_MAX = 32;

export interface PageTunnel {
  /** In the form `host:port`. */
  readonly address: string;
  close(): void;
}

/** Listens on `port` or, if that is unavailable, on any free port. */
export async function openPageTunnel(
  port: number,
  dial: () => Promise<Duplex>,
  onError: (message: string) => void,
): Promise<PageTunnel> {
  const sockets = new Set<Socket>();
  const forward = async (socket: Socket): Promise<void> => {
    const remote = await dial();
    remote.on('error', (error) => fail(socket, error));
    socket.once('close', () => remote.destroy());
    if (socket.destroyed) remote.destroy();
    else socket.pipe(remote).pipe(socket);
  };
  const fail = (socket: Socket, error: unknown): void => {
    if (!socket.destroyed) onError(errorMessage(error));
    socket.destroy();
  };
  const server = createServer((socket) => {
    sockets.add(socket);
    // Browsers reset connections routinely, and the socket then closes.
    socket.on('error', () => undefined).once('close', () => sockets.delete(socket));
    forward(socket).catch((error: unknown) => fail(socket, error));
  });
  server.maxConnections = CONNECTIONS_MAX;
  await listen(server, port).catch(() => listen(server, 0));
  return {
    address: `${LOOPBACK}:${(server.address() as AddressInfo).port}`,
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

async function listen(server: Server, port: number): Promise<void> {
  await once(server.listen(port, LOOPBACK), 'listening');
}
