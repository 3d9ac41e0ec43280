/** Finds the `docker login` credentials needed to pull the operator and server images. */
import {
  encodeRegistryAuth,
  findRegistryCredentials,
  type RegistryCredentials,
} from '../../adapters/registry-credentials';
import { buildRegistrySecret } from '../../adapters/registry-secrets';
import { errorMessage } from '../../core/base/errors';
import { isLocalImage, imageRegistry } from '../../core/swarm/services/image-name';
import { type SecretIdsByName } from '../../core/swarm/installation/secret-files';
import {
  listImageRegistries,
  withRegistryCredentials,
} from '../../core/swarm/installation/registries';
import { type ServiceSpec } from '../../core/swarm/installation/service-spec';
import { type CliPorts } from '../ports';

export interface RegistryLogins {
  /** Returns the X-Registry-Auth header value, or null if there are no credentials. */
  authFor(image: string): string | null;
  /**
   * Adds the credentials to the operator service as secrets. The operators need them for the
   * services that they create.
   */
  addToService(spec: ServiceSpec, secrets: SecretIdsByName): Promise<ServiceSpec>;
}

/**
 * Looks up the registry credentials for the given operator image and for the server images used in
 * the Swarm.
 */
export async function findRegistryLogins(ports: CliPorts, image: string): Promise<RegistryLogins> {
  const installation = ports.connect().installation();
  const registries = listImageRegistries([image, ...(await installation.serverImages())]);
  const known = new Map<string, RegistryCredentials>();
  // Look up one registry at a time, because a credential helper may prompt the user.
  for (const registry of registries) {
    const found = await find(ports, registry);
    if (found !== null) known.set(registry, found);
  }
  return {
    authFor: (name) => {
      const found = isLocalImage(name) ? undefined : known.get(imageRegistry(name));
      return found === undefined ? null : encodeRegistryAuth(found);
    },
    addToService: async (spec, secrets) => {
      const kept = [...known].map(async ([registry, credentials]) => {
        const secret = buildRegistrySecret(credentials);
        const id = secrets[secret.name] ?? (await installation.createRegistrySecret(secret));
        return { registry, name: secret.name, id };
      });
      return withRegistryCredentials(spec, registries, await Promise.all(kept));
    },
  };
}

/**
 * Looks up the credentials for a registry. A failure is not fatal, because the image may be public
 * or already present on the nodes.
 */
async function find({ output }: CliPorts, registry: string): Promise<RegistryCredentials | null> {
  try {
    return await findRegistryCredentials(registry);
  } catch (error) {
    output.note(`${errorMessage(error)} Continuing without registry credentials.`);
    return null;
  }
}
