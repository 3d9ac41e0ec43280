/** Encrypts and decrypts recovery files. The format is specified in docs/reference/formats.md. */
import { createCipheriv, createDecipheriv, createHash, randomBytes, scryptSync } from 'node:crypto';
import { OperatingError } from '../../core/base/errors';
import { type RecoveryFileContents } from '../../core/availability/recovery-files/contents';
import { IDENTITY_FIELDS } from '../stored/identity-record';
import { fromStoredNames, toStoredNames } from '../stored/renaming';

const FIELDS = { clusters: { identity: IDENTITY_FIELDS } };
const FORMAT = 'pgswarm-recovery';
const VERSION = 1;
const AUTHENTICATED_DATA = Buffer.from(`${FORMAT}/${VERSION}`);
const CIPHER = 'aes-256-gcm';
const KEY_BYTES = 32;
const SALT_BYTES = 16;
const HEADER_BYTES = SALT_BYTES + 12;
const TAG_BYTES = 16;
/**
 * The scrypt parameters. They are determined by the format version and are not read from the file,
 * so a crafted file cannot cause excessive memory use.
 */
const SCRYPT = { N: 2 ** 17, r: 8, p: 1, maxmem: 256 * 1024 ** 2 };

const deriveKey = (passphrase: string, header: Buffer): Buffer =>
  scryptSync(passphrase.normalize('NFKC'), header.subarray(0, SALT_BYTES), KEY_BYTES, SCRYPT);

const checksum = (data: string): string => createHash('sha256').update(data).digest('hex');

export function encryptRecoveryFile(contents: RecoveryFileContents, passphrase: string): string {
  const header = randomBytes(HEADER_BYTES);
  const cipher = createCipheriv(CIPHER, deriveKey(passphrase, header), header.subarray(SALT_BYTES));
  cipher.setAAD(AUTHENTICATED_DATA);
  const parts = [
    header,
    cipher.update(JSON.stringify(toStoredNames(FIELDS)(contents))),
    cipher.final(),
    cipher.getAuthTag(),
  ];
  const data = Buffer.concat(parts).toString('base64');
  const envelope = { format: FORMAT, formatVersion: VERSION, sha256: checksum(data), data };
  return `${JSON.stringify(envelope, null, 2)}\n`;
}

/**
 * Verifies the file's format and checksum, and returns the encrypted data. No passphrase is
 * required.
 */
export function parseRecoveryFile(text: string): Buffer {
  const { format, formatVersion, sha256, data } = parseEnvelope(text);
  if (format !== FORMAT) throw damaged();
  if (typeof formatVersion === 'number' && formatVersion > VERSION) {
    const message = `Could not read the recovery file: format version ${formatVersion} is not supported. Use a newer version of pgswarm.`;
    throw new OperatingError('refused', 'FormatTooNew', message);
  }
  if (formatVersion !== VERSION || typeof data !== 'string' || checksum(data) !== sha256) {
    throw damaged();
  }
  const encrypted = Buffer.from(data, 'base64');
  if (encrypted.length <= HEADER_BYTES + TAG_BYTES) throw damaged();
  return encrypted;
}

function parseEnvelope(text: string): Readonly<Record<string, unknown>> {
  try {
    return (JSON.parse(text) as Record<string, unknown> | null) ?? {};
  } catch (error) {
    throw damaged(error);
  }
}

function damaged(cause?: unknown): OperatingError {
  const message =
    'Could not read the recovery file: it is damaged or is not a recovery file. Use another copy. No changes were made.';
  return new OperatingError('refused', 'RecoveryFileDamaged', message, cause);
}

export function decryptRecoveryFile(encrypted: Buffer, passphrase: string): RecoveryFileContents {
  const nonce = encrypted.subarray(SALT_BYTES, HEADER_BYTES);
  const decipher = createDecipheriv(CIPHER, deriveKey(passphrase, encrypted), nonce);
  decipher.setAAD(AUTHENTICATED_DATA).setAuthTag(encrypted.subarray(-TAG_BYTES));
  const plaintext = decipher.update(encrypted.subarray(HEADER_BYTES, -TAG_BYTES));
  try {
    decipher.final();
  } catch (error) {
    const message =
      'Could not decrypt the recovery file: the passphrase is incorrect. No changes were made.';
    throw new OperatingError('refused', 'WrongPassphrase', message, error);
  }
  return fromStoredNames<RecoveryFileContents>(FIELDS)(JSON.parse(plaintext.toString()));
}
