/** Allocates ports for test servers. */
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';

/**
 * Returns an unused port below the ephemeral range, so that no outgoing connection can take it
 * while the test server is restarting.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = LANES * randomInt(1_280, 4_000) + LANE;
    if (given.has(port) || !(await isFree(port))) continue;
    given.add(port);
    return port;
  }
}

/** Ports that have been allocated but may not be bound yet. */
const given = new Set<number>();
/** Each parallel test worker uses every eighth port, to avoid collisions. */
const LANES = 8;
const LANE = Number(process.env['MOCHA_WORKER_ID'] ?? 0) % LANES;

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  try {
    await once(server.listen(port, '127.0.0.1'), 'listening');
  } catch {
    return false;
  }
  server.close();
  await once(server, 'close');
  return true;
}
