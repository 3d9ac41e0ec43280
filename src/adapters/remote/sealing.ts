/**
 * Encrypts off-site parts. Each object consists of a magic string, the key ID, a nonce, and the
 * AES-256-GCM ciphertext and tag. The object name is authenticated too, so that one part cannot be
 * substituted for another.
 */
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { OperatingError } from '../../core/errors';

const MARK = Buffer.from('pgswarm1');
const KEY_ID_BYTES = 8;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const HEAD_BYTES = MARK.length + KEY_ID_BYTES + NONCE_BYTES;
export const SEAL_OVERHEAD_BYTES = HEAD_BYTES + TAG_BYTES;
const ALGORITHM = 'aes-256-gcm';

const idOf = (key: Buffer): Buffer =>
  createHash('sha256').update('pgswarm remote key').update(key).digest().subarray(0, KEY_ID_BYTES);

/** The key's public identifier in hexadecimal. */
export const keyId = (key: Buffer): string => idOf(key).toString('hex');

export const keyIdOfSealed = (bytes: Buffer): string =>
  bytes.toString('hex', MARK.length, MARK.length + KEY_ID_BYTES);

export function seal(key: Buffer, name: string, content: Buffer): Buffer {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(ALGORITHM, key, nonce).setAAD(Buffer.from(name));
  const sealed = [cipher.update(content), cipher.final()];
  return Buffer.concat([MARK, idOf(key), nonce, ...sealed, cipher.getAuthTag()]);
}

/** Decrypts a part. Throws if none of the keys matches or if authentication fails. */
export function unseal(keys: readonly Buffer[], name: string, bytes: Buffer): Buffer {
  const idAt = MARK.length;
  if (bytes.length < HEAD_BYTES + TAG_BYTES || !bytes.subarray(0, idAt).equals(MARK)) {
    throw damaged(name, 'the object does not have a valid pgswarm header');
  }
  const id = bytes.subarray(idAt, idAt + KEY_ID_BYTES);
  const key = keys.find((each) => idOf(each).equals(id));
  if (key === undefined) {
    const message = `could not decrypt off-site object ${name}: it is encrypted with the key ${id.toString('hex')}, which is missing from the \`archive.remote\` secret. Add that key to the secret as an \`encryption-key = …\` line`;
    throw new OperatingError('refused', 'RemoteKeyMissing', message);
  }
  const nonce = bytes.subarray(idAt + KEY_ID_BYTES, HEAD_BYTES);
  const decipher = createDecipheriv(ALGORITHM, key, nonce)
    .setAAD(Buffer.from(name))
    .setAuthTag(bytes.subarray(-TAG_BYTES));
  try {
    const content = decipher.update(bytes.subarray(HEAD_BYTES, -TAG_BYTES));
    return Buffer.concat([content, decipher.final()]);
  } catch (error) {
    throw damaged(name, 'the object is corrupt or has been modified', error);
  }
}

const damaged = (name: string, because: string, error?: unknown): OperatingError =>
  new OperatingError(
    'refused',
    'RemoteDamaged',
    `could not use off-site object ${name}: ${because}`,
    error,
  );
