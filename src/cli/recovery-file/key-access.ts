/**
 * Reads the operator's secrets with `docker exec`. The operator API has no route for the root key,
 * so the key is available only to users who control Docker on a manager.
 */
import { PassThrough, Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { ROOT_KEY_FILE } from '../../core/base/names';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';

export interface KeyAccessOptions {
  readonly passphraseFile?: string;
  readonly allowInsecureConnection?: boolean;
}

export function requireSecureConnection({ connect }: CliPorts, isInsecureAllowed = false): void {
  if (isInsecureAllowed || connect().installation().isConnectionPrivate()) return;
  const sentence =
    'Could not transfer the root key: the Docker connection is not encrypted. Run the command on a manager, connect with SSH or TLS, or use --allow-insecure-connection.';
  throw createCommandError('InsecureConnection', sentence);
}

export async function readOperatorFile({ connect }: CliPorts, path: string): Promise<Buffer> {
  const [stdout, stderr] = [new PassThrough(), new PassThrough()];
  const streams = { stdin: Readable.from([]), stdout, stderr, terminal: null };
  const code = await connect().execute({ command: ['cat', '--', path], environment: [], streams });
  if (code === 0) return await buffer(stdout.end());
  const cause = (await text(stderr.end())).trim();
  throw createCommandError(
    'SecretMissing',
    `Could not read ${path} in the operator's container: ${cause}. See: pgswarm doctor`,
  );
}

export async function readOperatorRootKey(
  ports: CliPorts,
  path: string = ROOT_KEY_FILE,
): Promise<string> {
  const key = (await readOperatorFile(ports, path)).toString().trim();
  if (/^[0-9a-f]{64}$/i.test(key)) return key.toLowerCase();
  throw createCommandError(
    'RootKeyBroken',
    "Could not read the operator's root key: expected 64 hexadecimal digits. See: pgswarm doctor",
  );
}
