/**
 * Copies a server's dump to standard output. The CLI runs this program in an operator's container, which has
 * the root key and can reach the servers. It is a separate process, so that it cannot delay a lease.
 */
import { once } from 'node:events';
import { DUMP_API_PATH } from '../adapters/control/peer-server';
import { SignedHttpClient } from '../adapters/control/signed-client';
import { decodeControlKey, deriveSecrets, readRootKey } from '../adapters/keys';
import { DUMP_KEEPALIVE_MS, type StreamedDumpRequest } from '../core/backups/streamed-dump';
import { NEXT_ROOT_KEY_FILE, PEER_PORT, ROOT_KEY_FILE, serviceName } from '../core/base/names';

export interface DumpRelayRequest {
  readonly cluster: string;
  readonly uid: string;
  readonly server: string;
  readonly dump: StreamedDumpRequest;
}

const SILENCE_MS = 6 * DUMP_KEEPALIVE_MS;
/** Effectively unlimited. */
const TIMEOUT_MS = 24 * 24 * 3_600_000;

function fail(message: string): never {
  process.stderr.write(message);
  process.exit(1);
}

export async function relayDump(text: string): Promise<number> {
  const { cluster, uid, server, dump } = JSON.parse(text) as DumpRelayRequest;
  const { stdin, stdout } = process;
  // Docker does not stop a program whose client has gone, but closes its input.
  stdin.once('end', () => process.exit(1)).resume();
  const silence = setInterval(() => {
    if (!stdout.writableNeedDrain) fail(`${server} sent nothing for ${SILENCE_MS / 1000} s`);
  }, SILENCE_MS);
  const keys = [NEXT_ROOT_KEY_FILE, ROOT_KEY_FILE]
    .flatMap((file) => readRootKey(file) ?? [])
    .map((rootKey) => decodeControlKey(deriveSecrets(rootKey, cluster, uid)));
  const client = new SignedHttpClient(cluster, keys);
  try {
    const { body, content } = await client.requestFile(
      { host: serviceName(cluster, server), port: PEER_PORT },
      { path: DUMP_API_PATH, body: JSON.stringify({ to: server, dump }), timeoutMs: TIMEOUT_MS },
    );
    if (content === null) fail((JSON.parse(body) as { readonly message: string }).message);
    for await (const chunk of content) {
      if (!stdout.write(chunk as Buffer)) await once(stdout, 'drain');
      silence.refresh();
    }
    return 0;
  } finally {
    clearInterval(silence);
    client.close();
    stdin.destroy();
  }
}
