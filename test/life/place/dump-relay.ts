/** Replaces `pgswarm dump-relay`, which needs the root key and the network of an operator's container. */
import { type Readable } from 'node:stream';
import { type HostPort } from '../../../src/adapters/control/operator-directory';
import { DUMP_API_PATH } from '../../../src/adapters/control/peer-server';
import { SignedHttpClient } from '../../../src/adapters/control/signed-client';
import { type DumpRelayRequest } from '../../../src/operator/dump-relay';

const TIMEOUT_MS = 240_000;

export async function relayDumpLocally(
  [, program, text = '']: readonly string[],
  keys: readonly Buffer[],
  addressOf: (server: string) => HostPort,
): Promise<Readable> {
  if (program !== 'dump-relay') throw new Error(`${program} is not available in lifecycle tests`);
  const { cluster, server, dump } = JSON.parse(text) as DumpRelayRequest;
  const client = new SignedHttpClient(cluster, keys);
  try {
    const { body, content } = await client.requestFile(addressOf(server), {
      ...{ path: DUMP_API_PATH, body: JSON.stringify({ to: server, dump }), timeoutMs: TIMEOUT_MS },
    });
    if (content === null) throw new Error(`${server} refused the dump: ${body}`);
    return content.once('close', () => client.close());
  } catch (error) {
    client.close();
    throw error;
  }
}
