/** Reserves a block of local ports for one run. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/** This range is below the kernel's ephemeral ports and above the ports of other tests. */
const FIRST = 32_000;
const LAST = 32_760;
const BLOCK = 20;

export interface PortBlock {
  readonly next: () => number;
  readonly release: () => void;
}

/** Reserves a block by listening on its first port, so that concurrent runs cannot collide. */
export async function takePorts(): Promise<PortBlock> {
  for (let first = FIRST; first < LAST; first += BLOCK) {
    const holder = await listenOn(first);
    if (holder === null) continue;
    let given = 0;
    return { next: () => first + (given += 1), release: () => holder.close() };
  }
  throw new Error(`no block of ports is free between ${FIRST} and ${LAST}`);
}

async function listenOn(port: number): Promise<Server | null> {
  const server = createServer();
  try {
    await once(server.listen(port, '127.0.0.1'), 'listening');
    return server.unref();
  } catch {
    return null;
  }
}
