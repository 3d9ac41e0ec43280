/**
 * Derives all keys and passwords of an installation from one root key, so that no other secret
 * needs to be stored. Uses HKDF (RFC 5869) with the cluster's uid as the salt, so a cluster
 * recreated under the same name gets different keys.
 */
import { createHash, createHmac, hkdfSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { errorMessage, OperatingError } from '../core/base/errors';
import {
  ENDPOINT_ROLE,
  ROOT_KEY_FILE,
  type KeyFingerprints,
  type KeyPurpose,
  type SecretPurpose,
} from '../core/base/names';
import { requireText } from '../core/base/text';

const KEY_BYTES = 32;
const PASSWORD_BYTES = 16;
const FINGERPRINT_DIGITS = 8;

export type ClusterSecrets = Readonly<Record<KeyPurpose, string>>;

/** Derives a cluster's secrets, encoded as they appear in the mounted secret files. */
export function deriveSecrets(rootKey: Buffer, cluster: string, uid: string): ClusterSecrets {
  const derive = (purpose: KeyPurpose, bytes: number): string =>
    hkdf(rootKey, uid, `pgswarm/${cluster}/${purpose}`, bytes).toString('hex');
  const control = derive('control', KEY_BYTES);
  return {
    control,
    replication: derive('replication', PASSWORD_BYTES),
    owner: derive('owner', PASSWORD_BYTES),
    endpoint: deriveEndpointKey(Buffer.from(control, 'hex')).toString('hex'),
  };
}

/**
 * Derives the key that endpoints use to sign requests. Servers can compute it from the control key,
 * so they do not need an additional secret.
 */
export const deriveEndpointKey = (control: Buffer): Buffer =>
  createHmac('sha256', control).update('pgswarm/endpoint').digest();

/**
 * Derives the password for a role declared in the spec. `number` is incremented on each password
 * rotation.
 */
export const deriveRolePassword = (control: Buffer, role: string, number = 0): string =>
  createHmac('sha256', control)
    // The input is unambiguous because role names cannot contain a slash.
    .update(`pgswarm/role/${role}${number === 0 ? '' : `/${number}`}`)
    .digest('hex')
    .slice(0, 2 * PASSWORD_BYTES);

/** Derives the password for the temporary superuser login with the given ID. */
export const deriveSuperuserPassword = (control: Buffer, id: string): string =>
  createHmac('sha256', control)
    .update(`pgswarm/superuser/${id}`)
    .digest('hex')
    .slice(0, 2 * PASSWORD_BYTES);

export interface EndpointLogin {
  readonly role: string;
  readonly password: string;
}

/**
 * Derives the login that an endpoint uses to look up role passwords. Each key has its own database
 * role, so the old and new logins both work during key rotation.
 */
export const deriveEndpointLogin = (endpointKey: Buffer): EndpointLogin => {
  const derive = (what: string, digits: number): string =>
    createHmac('sha256', endpointKey).update(what).digest('hex').slice(0, digits);
  return {
    role: `${ENDPOINT_ROLE}_${derive('role', FINGERPRINT_DIGITS)}`,
    password: derive('password', 2 * PASSWORD_BYTES),
  };
};

/** Derives the key that signs requests forwarded between operators. */
export function deriveOperatorKey(rootKey: Buffer): Buffer {
  return hkdf(rootKey, '', 'pgswarm/*/operators', KEY_BYTES);
}

/** Derives the access token for the web UI. Changing `salt` revokes the token. */
export function deriveWebUiToken(rootKey: Buffer, salt: string): string {
  return hkdf(rootKey, salt, 'pgswarm/*/page', PASSWORD_BYTES).toString('hex');
}

/** Decodes the cluster's control key into the raw bytes used for signing. */
export const decodeControlKey = (secrets: Pick<ClusterSecrets, 'control'>): Buffer =>
  Buffer.from(secrets.control, 'hex');

/** Returns a short hash that identifies a value without revealing it, for use in secret names. */
export function fingerprint(value: string): string {
  return createHash('sha256')
    .update(`fingerprint${value}`)
    .digest('hex')
    .slice(0, FINGERPRINT_DIGITS);
}

export function computeSecretFingerprints(
  secrets: ClusterSecrets,
  next: ClusterSecrets | null = null,
): KeyFingerprints {
  return {
    control: fingerprint(secrets.control),
    replication: fingerprint(secrets.replication),
    owner: fingerprint(secrets.owner),
    endpoint: fingerprint(secrets.endpoint),
    ...(next === null ? {} : { next: fingerprint(next.control) }),
  };
}

/**
 * Serializes the secrets that servers will use after a key rotation into a single file. The
 * endpoint key is omitted because it can be derived from the control key.
 */
export const serializeNextSecrets = ({ control, replication, owner }: ClusterSecrets): string =>
  JSON.stringify({ control, replication, owner });

/**
 * Returns a secret's fingerprint. The `next` secret bundles the new keys during a rotation, and is
 * identified by the control key that it contains.
 */
export const secretFingerprint = (purpose: SecretPurpose, text: string): string =>
  fingerprint(purpose === 'next' ? (JSON.parse(text) as ClusterSecrets).control : text);

/** Returns the root key, or null if Swarm has not mounted it yet. */
export function readRootKey(file: string = ROOT_KEY_FILE): Buffer | null {
  let text: string;
  try {
    text = requireText(readFileSync(file), 'it').trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    const message = `Could not read the root key from ${file}: ${errorMessage(error)}.`;
    throw new OperatingError('fatal', 'RootKeyUnreadable', message, error);
  }
  if (/^[0-9a-f]{64}$/i.test(text)) return Buffer.from(text, 'hex');
  const message = `The root key in ${file} is invalid: expected 64 hexadecimal digits. Check that the correct secret is mounted.`;
  throw new OperatingError('fatal', 'RootKeyBroken', message);
}

function hkdf(key: Buffer, salt: string, info: string, bytes: number): Buffer {
  return Buffer.from(hkdfSync('sha256', key, salt, info, bytes));
}
