/**
 * Signs SSH logins with the private key of the off-site secret. Decrypting that key is slow by design,
 * so it happens once, on a thread, where it cannot delay the renewal of the lease.
 */
import { sign } from 'node:crypto';
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import {
  BaseAgent,
  type IdentityCallback,
  type SignCallback,
  type SigningRequestOptions,
} from 'ssh2';
import { OperatingError } from '../../core/base/errors';

interface DecryptedKey {
  readonly type: string;
  readonly publicKey: string;
  readonly pem: string;
}

const THREAD_SOURCE = `
const { parentPort, workerData: [library, text, passphrase] } = require('node:worker_threads');
// ssh2 cannot read PKCS #8, so such a key is converted.
function readKey() {
  const { parseKey } = require(library).utils;
  if (!/BEGIN (ENCRYPTED )?PRIVATE KEY/.test(text)) return parseKey(text, passphrase);
  try {
    const key = require('node:crypto').createPrivateKey({ key: text, passphrase });
    const toPem = (type) => key.export({ format: 'pem', type });
    const kind = key.asymmetricKeyType;
    if (kind !== 'ed25519') return parseKey(toPem(kind === 'rsa' ? 'pkcs1' : 'sec1'));
    const type = 'ssh-ed25519';
    const fields = [Buffer.from(type), Buffer.from(key.export({ format: 'jwk' }).x, 'base64url')];
    const blob = Buffer.concat(fields.flatMap((each) => [Buffer.of(0, 0, 0, each.length), each]));
    return { type, isPrivateKey: () => true, getPublicSSH: () => blob, getPrivatePEM: () => toPem('pkcs8') };
  } catch (error) {
    return error;
  }
}
const [key] = [readKey()].flat();
parentPort.postMessage(
  key instanceof Error ? key.message : !key?.isPrivateKey() ? 'it is not a private key'
    : { type: key.type, publicKey: key.getPublicSSH().toString('base64'), pem: key.getPrivatePEM() });`;

/** The hash of each key type, unless the server has negotiated one. Ed25519 has its own. */
const HASHES: Readonly<Record<string, string>> = {
  'ssh-rsa': 'sha1',
  'ssh-dss': 'sha1',
  'ecdsa-sha2-nistp256': 'sha256',
  'ecdsa-sha2-nistp384': 'sha384',
  'ecdsa-sha2-nistp521': 'sha512',
};

export class PrivateKeyAgent extends BaseAgent<string> {
  readonly #secret: readonly [text: string, passphrase: string];
  #result: Promise<unknown[]> | null = null;

  constructor(text: string, passphrase = '') {
    super();
    this.#secret = [text, passphrase];
  }

  async decrypt(): Promise<DecryptedKey> {
    const workerData = [require.resolve('ssh2'), ...this.#secret];
    this.#result ??= once(
      new Worker(THREAD_SOURCE, { eval: true, execArgv: [], workerData }),
      'message',
    ).catch((error: unknown) => {
      this.#result = null;
      throw error;
    });
    const [key] = (await this.#result) as [DecryptedKey | string];
    if (typeof key !== 'string') return key;
    const message = `could not read the private key: ${key}. Check that key and \`passphrase\` in the \`archive.remote\` secret`;
    throw new OperatingError('refused', 'RemoteSecretUnusable', message);
  }

  getIdentities(done: IdentityCallback<string>): void {
    this.decrypt()
      .then(({ type, publicKey }) => done(null, [`${type} ${publicKey}`]))
      .catch(done);
  }

  sign(
    _: string,
    data: Buffer,
    options: SigningRequestOptions | SignCallback,
    callback?: SignCallback,
  ): void {
    const [hash, done] =
      typeof options === 'function' ? [undefined, options] : [options.hash, callback];
    this.decrypt()
      .then(({ type, pem }) => done?.(null, sign(hash ?? HASHES[type], data, pem)))
      .catch((error: unknown) => done?.(error as Error));
  }
}
