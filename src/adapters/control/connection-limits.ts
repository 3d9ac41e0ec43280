/**
 * Limits that prevent unauthenticated clients from exhausting a server's connections or memory, or
 * from holding a connection open by sending a request very slowly.
 */
import { type Server } from 'node:http';

export interface ConnectionLimits {
  readonly all: number;
  /**
   * The maximum number of connections per client address. Set this to the same value as `all` if
   * the server is behind a proxy.
   */
  readonly perAddress: number;
}

const HEADERS_MS = 10_000;
const REQUEST_MS = 30_000;

/** Applies the limits to `server` and returns the server. */
export function limitConnections(server: Server, { all, perAddress }: ConnectionLimits): Server {
  const open = new Map<string, number>();
  server.maxConnections = all;
  server.headersTimeout = HEADERS_MS;
  server.requestTimeout = REQUEST_MS;
  server.on('connection', (socket) => {
    const { remoteAddress: address = '' } = socket;
    const count = (open.get(address) ?? 0) + 1;
    open.set(address, count);
    socket.once('close', () => {
      const left = (open.get(address) ?? 1) - 1;
      if (left === 0) open.delete(address);
      else open.set(address, left);
    });
    if (count > perAddress) socket.destroy();
  });
  return server;
}
