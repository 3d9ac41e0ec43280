/**
 * Credentials for registries as the operators have them, in secrets: `pgswarm install` writes them, and
 * operators send them with the services of clusters. Docker shows to nobody what it keeps with a service.
 */
import { scryptSync } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isLocal, registryOf } from '../core/swarm/image-name';
import { REGISTRY_FILE, registrySecretName } from '../core/names';
import { headerOf, storedIn, type Credentials, type DockerConfig } from './registry-credentials';
import { ifMissing } from './files/missing';

/** For the header X-Registry-Auth, by image; null: there are none for its registry. */
export type RegistryAuth = (image: string) => string | null;

const FOLDER = '/run/secrets';
const FINGERPRINT_BYTES = 4;

export interface LoginSecret {
  readonly name: string;
  readonly text: string;
}

/** In the form of Docker's config.json. The same credentials always have the same name. */
export function secretFor({ serveraddress: server, ...login }: Credentials): LoginSecret {
  const { username, password = '', ...tokens } = login;
  const basic = username === undefined ? {} : { auth: base64(`${username}:${password}`) };
  const text = JSON.stringify({ auths: { [server]: { ...basic, ...tokens } } });
  // Slow on purpose: whoever sees the name must not be able to try passwords on it.
  const fingerprint = scryptSync(text, REGISTRY_FILE, FINGERPRINT_BYTES).toString('hex');
  return { name: registrySecretName(fingerprint), text };
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** What is mounted here, read once: it cannot change. `onBroken` is told of files that are none. */
export function mountedLogins(
  onBroken: (file: string) => void,
  folder: string = FOLDER,
): RegistryAuth {
  // What was made for one registry goes before a person's own file, which may have several.
  const configs = filesIn(folder)
    .toSorted((a, b) => b.length - a.length)
    .flatMap((file) => {
      const config = read(file);
      if (config === null) onBroken(file);
      return config ?? [];
    });
  return (image) => {
    if (isLocal(image)) return null;
    const registry = registryOf(image);
    const [found] = configs.flatMap((config) => storedIn(config, registry) ?? []);
    return found === undefined ? null : headerOf(found);
  };
}

function filesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder)
      .filter((name) => name === REGISTRY_FILE || name.startsWith(`${REGISTRY_FILE}.`))
      .map((name) => join(folder, name));
  } catch (error) {
    // Without any secret there is no such folder.
    return ifMissing([])(error);
  }
}

/** null where there is no login in it: `docker login` may keep passwords elsewhere, and the file without. */
function read(file: string): DockerConfig | null {
  try {
    const { auths } = JSON.parse(readFileSync(file, 'utf8')) as DockerConfig;
    const isUseful = Object.values(auths ?? {}).some((each) => Object.keys(each).length > 0);
    return auths !== undefined && isUseful ? { auths } : null;
  } catch {
    // The caller reports the file. The parser's message could quote a password.
    return null;
  }
}
