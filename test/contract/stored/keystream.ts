/**
 * Makes off-site objects compressible. Every base backup includes a 16 MB WAL segment that is
 * mostly zeros, but ciphertext does not compress. XOR with the AES-GCM keystream exposes the zeros,
 * and a second XOR restores the exact bytes. The header and the authentication tag are untouched.
 */
import { createCipheriv } from 'node:crypto';

/** The layout is described in docs/reference/formats.md. */
const NONCE_START = 16;
const BODY_START = 28;
const TAG_BYTES = 16;

export function toggleKeystream(object: Buffer, key: Buffer): Buffer {
  const cipher = createCipheriv('aes-256-gcm', key, object.subarray(NONCE_START, BODY_START));
  const toggled = Buffer.from(object);
  cipher.update(object.subarray(BODY_START, -TAG_BYTES)).copy(toggled, BODY_START);
  return toggled;
}
