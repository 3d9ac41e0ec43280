/**
 * Targeted edits to a Swarm service spec in Docker API form. All other fields are preserved,
 * including those unknown to pgswarm.
 */
import { NEXT_ROOT_KEY_SECRET, ROOT_KEY_SECRET } from '../../base/names';

/** The Docker API's `ServiceSpec`. Only the fields that pgswarm uses are typed. */
export interface ServiceSpec {
  readonly Name: string;
  readonly Labels?: Labels | null;
  readonly TaskTemplate: TaskTemplate;
  readonly EndpointSpec?: {
    readonly Mode?: string;
    readonly Ports?: readonly Port[] | null;
  } | null;
  readonly [other: string]: unknown;
}

interface TaskTemplate {
  readonly ContainerSpec: ContainerSpec;
  readonly Placement?: Placement | null;
  readonly ForceUpdate?: number;
  readonly [other: string]: unknown;
}

interface Placement {
  readonly Platforms?: readonly Platform[] | null;
  readonly [other: string]: unknown;
}

interface ContainerSpec {
  readonly Image: string;
  readonly Env?: readonly string[] | null;
  readonly Mounts?: readonly Mount[] | null;
  readonly Secrets?: readonly SecretReference[] | null;
  readonly [other: string]: unknown;
}

type Labels = Readonly<Record<string, string>>;

interface Port {
  readonly Protocol?: string;
  readonly TargetPort: number;
  readonly PublishedPort?: number;
  readonly PublishMode?: string;
}

interface Mount {
  readonly Type: string;
  readonly Source?: string;
  readonly Target: string;
  readonly ReadOnly?: boolean;
  readonly [other: string]: unknown;
}

export interface SecretReference {
  readonly SecretID: string;
  readonly SecretName: string;
  readonly File?: SecretFile | null;
}

interface SecretFile {
  readonly Name: string;
  readonly UID: string;
  readonly GID: string;
  readonly Mode: number;
}

export interface Platform {
  readonly Architecture?: string;
  readonly OS?: string;
}

export type ServiceSpecEdit = (spec: ServiceSpec) => ServiceSpec;

export const noopServiceEdit: ServiceSpecEdit = (spec) => spec;

/** Forces Swarm to restart the tasks without any other change. */
export const withForcedRestart: ServiceSpecEdit = (spec) => {
  const ForceUpdate = (spec.TaskTemplate.ForceUpdate ?? 0) + 1;
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate } };
};

// ── environment ──────────────────────────────────────────────────────────────────────────────

export const getServiceEnvironment = (spec: ServiceSpec): readonly (readonly [string, string])[] =>
  (spec.TaskTemplate.ContainerSpec.Env ?? []).map((entry) => {
    const [name = '', ...value] = entry.split('=');
    return [name, value.join('=')];
  });

/** Returns the value of an environment variable, or null if it is unset. */
export const getEnvVariable = (spec: ServiceSpec, name: string): string | null =>
  getServiceEnvironment(spec).find(([each]) => each === name)?.[1] ?? null;

/** Reads options from their environment variables, omitting those that are unset or empty. */
export const readEnvOptions = <Option extends string>(
  spec: ServiceSpec,
  variables: Readonly<Record<Option, string>>,
): Partial<Record<Option, string>> =>
  Object.fromEntries(
    Object.entries<string>(variables)
      .map(([option, name]) => [option, getEnvVariable(spec, name) ?? ''] as const)
      .filter(([, value]) => value !== ''),
  ) as Partial<Record<Option, string>>;

export function getEnvPort(spec: ServiceSpec, name: string): number | null {
  const port = Number(getEnvVariable(spec, name) ?? '');
  return port > 0 ? port : null;
}

/** Sets an environment variable. Null removes it, and undefined leaves it unchanged. */
export function setEnvVariable(name: string, value: string | null | undefined): ServiceSpecEdit {
  if (value === undefined) return noopServiceEdit;
  return (spec) => {
    if (getEnvVariable(spec, name) === value) return spec;
    const { Env: all } = spec.TaskTemplate.ContainerSpec;
    const others = (all ?? []).filter((entry) => entry.split('=', 1)[0] !== name);
    const entries = value === null ? others : [...others, `${name}=${value}`];
    // Sort as `docker stack deploy` does, because Swarm treats a different order as a change.
    return withContainerSpec(spec, { Env: entries.toSorted(order) });
  };
}

const order = (a: string, b: string): number => (a < b ? -1 : Number(a > b));

export function withContainerSpec(spec: ServiceSpec, change: Partial<ContainerSpec>): ServiceSpec {
  const { TaskTemplate: template } = spec;
  const container = { ...template.ContainerSpec, ...change };
  return { ...spec, TaskTemplate: { ...template, ContainerSpec: container } };
}

// ── secrets ──────────────────────────────────────────────────────────────────────────────────

/**
 * Mounts the root key unless it is already mounted. If this were left to the operator leader, all
 * operators would restart a second time.
 */
export function withRootKey(spec: ServiceSpec, id: string | undefined): ServiceSpec {
  const { Secrets: there } = spec.TaskTemplate.ContainerSpec;
  if (id === undefined || there?.some((each) => each.SecretID === id) === true) return spec;
  // In the final phase of a key rotation, the new key's temporary secret is mounted as the root
  // key. Keep this mount until the key has been stored under the regular secret name.
  if (findRootKeySecret(spec)?.SecretName === NEXT_ROOT_KEY_SECRET) return spec;
  return withMountedSecret(spec, ROOT_KEY_SECRET, id, ROOT_ONLY);
}

/**
 * The file mode of keys and logins. Only root needs read access, because the operator runs as root
 * to use the Docker socket.
 */
export const ROOT_ONLY = 0o400;

/** Mounts the next root key. Both keys are valid until the rotation completes. */
export const withNextRootKey = (spec: ServiceSpec, id: string): ServiceSpec =>
  withMountedSecret(spec, NEXT_ROOT_KEY_SECRET, id, ROOT_ONLY);

/** Replaces all mounted root keys with the given secret. */
export function withSingleRootKey(
  spec: ServiceSpec,
  { id, name }: { readonly id: string; readonly name: string },
): ServiceSpec {
  const own = buildSecretReference(ROOT_KEY_SECRET, { id, name }, ROOT_ONLY);
  const others = listMountedSecrets(spec).filter(
    ({ SecretName: each }) => !ROOT_KEYS.includes(each),
  );
  return withSecrets(spec, [...others, own]);
}

const ROOT_KEYS: readonly string[] = [ROOT_KEY_SECRET, NEXT_ROOT_KEY_SECRET];

/** The secret mounted as the root key, regardless of the secret's name. */
export const findRootKeySecret = (spec: ServiceSpec): SecretReference | undefined =>
  listMountedSecrets(spec).find(
    ({ SecretName: name, File: file }) => (file?.Name ?? name) === ROOT_KEY_SECRET,
  );

/** Returns the secret that holds the new root key while a key rotation is in progress. */
export const findNextRootKeySecret = (spec: ServiceSpec): SecretReference | undefined =>
  listMountedSecrets(spec).find(
    ({ SecretName: name, File: file }) => (file?.Name ?? name) === NEXT_ROOT_KEY_SECRET,
  );

export const hasRootKey = (spec: ServiceSpec): boolean => findRootKeySecret(spec) !== undefined;

export const listMountedSecrets = (spec: ServiceSpec): readonly SecretReference[] =>
  spec.TaskTemplate.ContainerSpec.Secrets ?? [];

export function withMountedSecret(
  spec: ServiceSpec,
  name: string,
  id: string,
  mode: number,
): ServiceSpec {
  const own = buildSecretReference(name, { id, name }, mode);
  const others = listMountedSecrets(spec).filter(({ SecretName: other }) => other !== name);
  return withSecrets(spec, [...others, own]);
}

export const buildSecretReference = (
  file: string,
  { id, name }: { readonly id: string; readonly name: string },
  mode: number,
): SecretReference => ({
  SecretID: id,
  SecretName: name,
  File: { Name: file, UID: '0', GID: '0', Mode: mode },
});

export const withSecrets = (spec: ServiceSpec, all: readonly SecretReference[]): ServiceSpec =>
  withContainerSpec(spec, { Secrets: all.toSorted((a, b) => order(a.SecretName, b.SecretName)) });
