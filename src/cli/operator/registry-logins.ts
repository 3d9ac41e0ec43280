/** Finds the `docker login` credentials for the registries of the operator and server images. */
import { headerOf, loginOf, type Credentials } from '../../adapters/registry-credentials';
import { secretFor } from '../../adapters/registry-secrets';
import { messageOf } from '../../core/errors';
import { isLocal, registryOf } from '../../core/swarm/image-name';
import { type Secrets } from '../../core/installation/git';
import { registriesOf, withLogins } from '../../core/installation/registries';
import { type ServiceSpec } from '../../core/installation/service-spec';
import { type CliPorts } from '../ports';

export interface Logins {
  /** Returns the X-Registry-Auth header value, or null if there are no credentials. */
  authFor(image: string): string | null;
  /**
   * Adds the credentials to the operator service as secrets. The operators need them for the
   * services that they create.
   */
  keptIn(spec: ServiceSpec, secrets: Secrets): Promise<ServiceSpec>;
}

/** `image` is the operator image. The server images are looked up in the Swarm. */
export async function findLogins(ports: CliPorts, image: string): Promise<Logins> {
  const installation = ports.connect().installation();
  const registries = registriesOf([image, ...(await installation.serverImages())]);
  const known = new Map<string, Credentials>();
  // Look up one registry at a time, because a credential helper may prompt the user.
  for (const registry of registries) {
    const found = await find(ports, registry);
    if (found !== null) known.set(registry, found);
  }
  return {
    authFor: (name) => {
      const found = isLocal(name) ? undefined : known.get(registryOf(name));
      return found === undefined ? null : headerOf(found);
    },
    keptIn: async (spec, secrets) => {
      const kept = [...known].map(async ([registry, credentials]) => {
        const secret = secretFor(credentials);
        const id = secrets[secret.name] ?? (await installation.keepLogin(secret));
        return { registry, name: secret.name, id };
      });
      return withLogins(spec, registries, await Promise.all(kept));
    },
  };
}

/** A failed lookup is not fatal, because the image may be public or already on the nodes. */
async function find({ output }: CliPorts, registry: string): Promise<Credentials | null> {
  try {
    return await loginOf(registry);
  } catch (error) {
    output.note(`${messageOf(error)} Continuing without registry credentials.`);
    return null;
  }
}
