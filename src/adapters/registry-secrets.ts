/**
 * Stores registry credentials in Docker secrets. `pgswarm install` creates the secrets, and the
 * operators pass the credentials to Docker when they create or update a cluster's services. The
 * operators cannot reuse their own service's credentials, because the Docker API never returns
 * them.
 */
import { scryptSync } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isLocalImage, imageRegistry } from '../core/swarm/image-name';
import { REGISTRY_CREDENTIALS_FILE, registrySecretName } from '../core/names';
import {
  encodeRegistryAuth,
  findStoredCredentials,
  type RegistryCredentials,
  type DockerConfig,
} from './registry-credentials';
import { fallbackIfNotFound } from './files/missing';

/**
 * Returns the X-Registry-Auth value for an image, or null if the operator has no credentials for
 * the image's registry.
 */
export type RegistryAuthLookup = (image: string) => string | null;

const SECRETS_DIRECTORY = '/run/secrets';
const FINGERPRINT_BYTES = 4;

export interface RegistrySecret {
  readonly name: string;
  readonly text: string;
}

/**
 * Builds a secret in the format of Docker's config.json. Identical credentials always produce the
 * same secret name.
 */
export function buildRegistrySecret({
  serveraddress: server,
  ...login
}: RegistryCredentials): RegistrySecret {
  const { username, password = '', ...tokens } = login;
  const basic = username === undefined ? {} : { auth: base64(`${username}:${password}`) };
  const text = JSON.stringify({ auths: { [server]: { ...basic, ...tokens } } });
  // The fingerprint appears in the secret's name, which is not confidential, so use a slow hash to
  // resist password guessing.
  const fingerprint = scryptSync(text, REGISTRY_CREDENTIALS_FILE, FINGERPRINT_BYTES).toString(
    'hex',
  );
  return { name: registrySecretName(fingerprint), text };
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');

/**
 * Loads the registry credentials from the mounted secrets. They are read only once, because a
 * running container's secrets cannot change. Calls `onBroken` for each invalid file.
 */
export function loadMountedRegistryAuth(
  onBroken: (file: string) => void,
  directory: string = SECRETS_DIRECTORY,
): RegistryAuthLookup {
  // Sort the longest file names first. The per-registry secrets that pgswarm generates have longer
  // names than a user-supplied file, which may cover several registries, and must take precedence
  // over it.
  const configs = listSecretFiles(directory)
    .toSorted((a, b) => b.length - a.length)
    .flatMap((file) => {
      const config = read(file);
      if (config === null) onBroken(file);
      return config ?? [];
    });
  return (image) => {
    if (isLocalImage(image)) return null;
    const registry = imageRegistry(image);
    const [found] = configs.flatMap((config) => findStoredCredentials(config, registry) ?? []);
    return found === undefined ? null : encodeRegistryAuth(found);
  };
}

function listSecretFiles(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
      .filter(
        (name) =>
          name === REGISTRY_CREDENTIALS_FILE || name.startsWith(`${REGISTRY_CREDENTIALS_FILE}.`),
      )
      .map((name) => join(directory, name));
  } catch (error) {
    // The directory does not exist if no secret is mounted.
    return fallbackIfNotFound([])(error);
  }
}

/**
 * Reads a Docker config file. Returns null if it is invalid or has no credentials, as happens when
 * `docker login` uses a credential helper.
 */
function read(file: string): DockerConfig | null {
  try {
    const { auths } = JSON.parse(readFileSync(file, 'utf8')) as DockerConfig;
    const isUseful = Object.values(auths ?? {}).some((each) => Object.keys(each).length > 0);
    return auths !== undefined && isUseful ? { auths } : null;
  } catch {
    // Discard the parse error because it could contain a password. The caller reports that the file
    // is invalid.
    return null;
  }
}
