/** Reads the Docker secrets that contain the passwords of roles and subscriptions. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorMessage, hasErrorCode } from '../../core/base/errors';
import { decodePassword } from '../../core/base/text';
import { fallbackIfNotFound } from '../../adapters/files/missing';

export interface PasswordSecret {
  /** The key of the password in the result. */
  readonly key: string;
  /** The name of the Docker secret. */
  readonly secret: string;
  readonly file: string;
}

export interface Passwords {
  /** Omits the secrets that are not yet mounted, are empty, or are named in `problems`. */
  readonly passwords: ReadonlyMap<string, string>;
  readonly problems: readonly string[];
}

/** A secret that is not text must not prevent the other passwords from being set. */
export async function readPasswordSecrets(
  directory: string,
  secrets: readonly PasswordSecret[],
): Promise<Passwords> {
  const passwords = new Map<string, string>();
  const problems: string[] = [];
  for (const { key, secret, file } of secrets) {
    const bytes = await readFile(join(directory, file)).catch(fallbackIfNotFound(Buffer.alloc(0)));
    try {
      // Clients normalize the password in the same way (RFC 4013).
      const password = decodePassword(bytes, `the Docker secret ${secret}`).normalize('NFKC');
      if (password !== '') passwords.set(key, password);
    } catch (error) {
      if (!hasErrorCode(error, 'NotUtf8')) throw error;
      problems.push(errorMessage(error));
    }
  }
  return { passwords, problems };
}
