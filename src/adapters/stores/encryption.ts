/**
 * Encrypts the parts of an off-site upload. Each object consists of a magic string, the key ID, a
 * nonce, and the AES-256-GCM ciphertext and tag. The object name is also authenticated, so that one
 * part cannot be substituted for another.
 */
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { OperatingError } from '../../core/base/errors';

const MAGIC = Buffer.from('pgswarm1');
const KEY_ID_BYTES = 8;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const HEADER_BYTES = MAGIC.length + KEY_ID_BYTES + NONCE_BYTES;
export const ENCRYPTION_OVERHEAD_BYTES = HEADER_BYTES + TAG_BYTES;
const ALGORITHM = 'aes-256-gcm';

const keyIdBytes = (key: Buffer): Buffer =>
  createHash('sha256').update('pgswarm remote key').update(key).digest().subarray(0, KEY_ID_BYTES);

/** Returns the key's hex-encoded ID, which is not secret. */
export const computeEncryptionKeyId = (key: Buffer): string => keyIdBytes(key).toString('hex');

export const readEncryptionKeyId = (bytes: Buffer): string =>
  bytes.toString('hex', MAGIC.length, MAGIC.length + KEY_ID_BYTES);

export function encryptPart(key: Buffer, name: string, content: Buffer): Buffer {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(ALGORITHM, key, nonce).setAAD(Buffer.from(name));
  const sealed = [cipher.update(content), cipher.final()];
  return Buffer.concat([MAGIC, keyIdBytes(key), nonce, ...sealed, cipher.getAuthTag()]);
}

/** Decrypts a part. Throws if none of the keys matches or if authentication fails. */
export function decryptPart(keys: readonly Buffer[], name: string, bytes: Buffer): Buffer {
  const idAt = MAGIC.length;
  if (bytes.length < HEADER_BYTES + TAG_BYTES || !bytes.subarray(0, idAt).equals(MAGIC)) {
    throw corruptObjectError(name, 'the object does not have a valid pgswarm header');
  }
  const id = bytes.subarray(idAt, idAt + KEY_ID_BYTES);
  const key = keys.find((each) => keyIdBytes(each).equals(id));
  if (key === undefined) {
    const message = `could not decrypt off-site object ${name}: it is encrypted with the key ${id.toString('hex')}, which is missing from the \`archive.remote\` secret. Add that key to the secret as an \`encryption-key = …\` line`;
    throw new OperatingError('refused', 'RemoteKeyMissing', message);
  }
  const nonce = bytes.subarray(idAt + KEY_ID_BYTES, HEADER_BYTES);
  const decipher = createDecipheriv(ALGORITHM, key, nonce)
    .setAAD(Buffer.from(name))
    .setAuthTag(bytes.subarray(-TAG_BYTES));
  try {
    const content = decipher.update(bytes.subarray(HEADER_BYTES, -TAG_BYTES));
    // In GCM, this only checks the tag.
    decipher.final();
    return content;
  } catch (error) {
    throw corruptObjectError(name, 'the object is corrupt or has been modified', error);
  }
}

const corruptObjectError = (name: string, because: string, error?: unknown): OperatingError =>
  new OperatingError(
    'refused',
    'RemoteDamaged',
    `could not use off-site object ${name}: ${because}`,
    error,
  );
