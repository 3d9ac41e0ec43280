/** Decodes the text files and secrets that users supply. The only supported encoding is UTF-8. */
import { OperatingError } from './errors';
import { type Reason } from './reasons';

/** Returns the text without a byte order mark, or null if the bytes are not UTF-8 text. */
export function decodeText(bytes: Uint8Array): string | null {
  // UTF-16 without a byte order mark can be valid UTF-8, but it has zero bytes.
  if (bytes.includes(0)) return null;
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch (error) {
    if (error instanceof TypeError) return null;
    throw error;
  }
}

/** Like `decodeText`, but throws an error in which `name` identifies the file or the secret. */
export function requireText(bytes: Uint8Array, name: string, code: Reason = 'NotUtf8'): string {
  const text = decodeText(bytes);
  if (text !== null) return text;
  const message = `${name} is not valid UTF-8 text; save it as UTF-8`;
  throw new OperatingError('refused', code, message);
}

/** Decodes a password or a passphrase, without the final line breaks that editors and `echo` add. */
export const decodePassword = (bytes: Uint8Array, name: string): string =>
  requireText(bytes, name)
    .replaceAll('\r\n', '\n')
    .replace(/[\r\n]+$/, '');
