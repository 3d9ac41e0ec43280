/**
 * Image registry credentials for the operators. Each registry has its own secret, so that one
 * user's login does not replace another user's login to a different registry.
 */
import { isLocalImage, imageRegistry } from '../services/image-name';
import { REGISTRY_CREDENTIALS_FILE, registrySecretName } from '../../base/names';
import { type SecretIdsByName } from './secret-files';
import {
  withSecrets,
  type ServiceSpec,
  buildSecretReference,
  listMountedSecrets,
  ROOT_ONLY,
} from './service-spec';

export interface RegistryLoginSecret {
  readonly registry: string;
  /** The secret's name. */
  readonly name: string;
  readonly id: string;
}

/** The distinct registries of these images, ignoring local images. */
export const listImageRegistries = (images: readonly string[]): readonly string[] => [
  ...new Set(images.filter((image) => !isLocalImage(image)).map(imageRegistry)),
];

const PREFIX = `${REGISTRY_CREDENTIALS_FILE}.`;
const fileOf = (registry: string): string => `${PREFIX}${registry}`;

/**
 * Mounts the registry credentials in `found`. Existing credentials for other registries are kept if
 * those registries are still in use.
 */
export function withRegistryCredentials(
  spec: ServiceSpec,
  needed: readonly string[],
  found: readonly RegistryLoginSecret[],
): ServiceSpec {
  const before = listMountedSecrets(spec);
  const wanted = new Map(found.map((login) => [fileOf(login.registry), login]));
  const files = new Set(needed.map(fileOf));
  const left = before.filter(({ SecretID: id, File: at }) => {
    const file = at?.Name ?? '';
    if (!file.startsWith(PREFIX)) return true;
    return files.has(file) && (wanted.get(file)?.id ?? id) === id;
  });
  const present = new Set(left.map(({ File: at }) => at?.Name));
  const added = [...wanted].filter(([file]) => !present.has(file));
  if (left.length === before.length && added.length === 0) return spec;
  const mounted = added.map(([file, login]) => buildSecretReference(file, login, ROOT_ONLY));
  return withSecrets(spec, [...left, ...mounted]);
}

/**
 * The registries for which the operators have credentials. A user-supplied secret is listed by
 * name, because its registries are unknown.
 */
export const listRegistryLogins = (spec: ServiceSpec): readonly string[] =>
  listMountedSecrets(spec).flatMap(({ SecretName: name, File: at }) => {
    if (at?.Name === REGISTRY_CREDENTIALS_FILE) return [`secret ${name}`];
    return at?.Name.startsWith(PREFIX) === true ? [at.Name.slice(PREFIX.length)] : [];
  });

const GENERATED_SECRET_NAME = new RegExp(
  `^${registrySecretName('[0-9a-f]{8}').replaceAll('.', '\\.')}$`,
);

/**
 * Returns the IDs of generated registry credential secrets that are not referenced by any of the
 * given service specs.
 */
export function findUnusedRegistrySecrets(
  secrets: SecretIdsByName,
  specs: readonly ServiceSpec[],
): readonly string[] {
  const used = new Set(specs.flatMap(listMountedSecrets).map(({ SecretID: id }) => id));
  return Object.entries(secrets).flatMap(([name, id]) =>
    GENERATED_SECRET_NAME.test(name) && !used.has(id) ? [id] : [],
  );
}
