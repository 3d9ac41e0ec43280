/** Mounts Docker secrets in the operator service. `file` is the variable that holds the secret's path. */
import {
  getEnvVariable,
  noopServiceEdit,
  setEnvVariable,
  withContainerSpec,
  withMountedSecret,
  type ServiceSpec,
  type ServiceSpecEdit,
  listMountedSecrets,
  type SecretReference,
} from './service-spec';

/** Swarm secret IDs by name. */
export type SecretIdsByName = Readonly<Record<string, string>>;

const SECRETS_DIRECTORY = '/run/secrets/';

const pathOf = ({ File: at }: SecretReference): string => `${SECRETS_DIRECTORY}${at?.Name ?? ''}`;

export function findMountedSecret(spec: ServiceSpec, file: string): string | null {
  const path = getEnvVariable(spec, file);
  return listMountedSecrets(spec).find((each) => pathOf(each) === path)?.SecretName ?? null;
}

export function replaceSecret(
  file: string,
  name: string | undefined,
  secrets: SecretIdsByName,
  mode = 0o444,
): ServiceSpecEdit {
  const id = name === undefined || !Object.hasOwn(secrets, name) ? undefined : secrets[name];
  if (name === undefined || id === undefined) return noopServiceEdit;
  return (spec) =>
    setEnvVariable(
      file,
      `${SECRETS_DIRECTORY}${name}`,
    )(withMountedSecret(withoutSecret(file)(spec), name, id, mode));
}

export function withoutSecret(file: string): ServiceSpecEdit {
  return (spec) => {
    const path = getEnvVariable(spec, file);
    if (path === null) return spec;
    const left = listMountedSecrets(spec).filter((each) => pathOf(each) !== path);
    return setEnvVariable(file, null)(withContainerSpec(spec, { Secrets: left }));
  };
}

/** Returns an error message unless the secret that an option names has been mounted. */
export const checkSecretMounted = (
  spec: ServiceSpec,
  file: string,
  name: string | undefined,
): string | null =>
  name === undefined || findMountedSecret(spec, file) === name
    ? null
    : `Docker secret ${name} does not exist. Create it first: docker secret create ${name} FILE`;
