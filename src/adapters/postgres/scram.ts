/**
 * Password verifiers in the format of `pg_authid.rolpassword`
 * (`SCRAM-SHA-256$<iterations>:<salt>$<StoredKey>:<ServerKey>`, RFC 5803; manual: "pg_authid").
 * Computing them here keeps cleartext passwords out of statements, and therefore out of logs.
 *
 * Passwords are assumed to be ASCII. pgswarm's derived passwords are hexadecimal, which SASLprep
 * normalization (RFC 5802) leaves unchanged.
 */
import { createHash, createHmac, pbkdf2Sync, randomBytes, timingSafeEqual } from 'node:crypto';

/** PostgreSQL's default value for `scram_iterations`. */
const ITERATIONS = 4096;
const SALT_BYTES = 16;
const KEY_BYTES = 32;

const FORM = /^SCRAM-SHA-256\$(\d+):([A-Za-z0-9+/=]+)\$([A-Za-z0-9+/=]+):([A-Za-z0-9+/=]+)$/;

export function buildScramVerifier(
  password: string,
  salt: Buffer = randomBytes(SALT_BYTES),
  iterations: number = ITERATIONS,
): string {
  const salted = pbkdf2Sync(password, salt, iterations, KEY_BYTES, 'sha256');
  const clientKey = createHmac('sha256', salted).update('Client Key').digest();
  const storedKey = createHash('sha256').update(clientKey).digest('base64');
  const serverKey = createHmac('sha256', salted).update('Server Key').digest('base64');
  return `SCRAM-SHA-256$${String(iterations)}:${salt.toString('base64')}$${storedKey}:${serverKey}`;
}

/**
 * The highest iteration count that is checked. The limit bounds CPU time, because a user can store
 * a verifier with an arbitrary count.
 */
const ITERATIONS_MAX = 100_000;

/**
 * Whether `stored` matches `password`. Returns false if `stored` is not a SCRAM verifier or its
 * iteration count exceeds ITERATIONS_MAX.
 */
export function verifierMatchesPassword(stored: string | null, password: string): boolean {
  const match = FORM.exec(stored ?? '');
  if (stored === null || match === null || Number(match[1]) > ITERATIONS_MAX) return false;
  const [, iterations = '', salt = ''] = match;
  const expected = buildScramVerifier(password, Buffer.from(salt, 'base64'), Number(iterations));
  return (
    expected.length === stored.length && timingSafeEqual(Buffer.from(expected), Buffer.from(stored))
  );
}

/** The form in which a role setting records a verifier that pgswarm has set. */
export const digestVerifier = (verifier: string): string =>
  createHash('sha256').update(verifier).digest('hex').slice(0, 32);
