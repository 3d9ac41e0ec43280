/**
 * Applies one reconciliation step to Swarm. Steps are idempotent. If an object already exists or
 * has changed, a `stale` error causes the controller to reread the Swarm state. Removing a missing
 * object is not an error.
 */
import { diffServiceSpec } from '../../core/swarm/services/diff';
import { hasErrorCode, OperatingError } from '../../core/base/errors';
import { NETWORK_MTU_OPTION } from '../../core/swarm/installation/initial-service';
import { imageRegistry } from '../../core/swarm/services/image-name';
import {
  type LoggedService,
  mergeUserSettings,
  ROTATING_LOG_DRIVER,
  withLogRotation,
} from '../../core/swarm/services/user-settings';
import { CLUSTER_LABEL, secretName } from '../../core/base/names';
import {
  type DesiredNetwork,
  type DesiredSecret,
  type DesiredServiceSpec,
  type SwarmStep,
} from '../../core/model/steps';
import { secretFingerprint } from '../keys';
import { ANONYMOUS_REGISTRY_AUTH } from '../registry-credentials';
import { type RegistryAuthLookup } from '../registry-secrets';
import { withRuntimeMounts } from '../../core/swarm/services/desired';
import { ABANDONED_TASK } from '../../core/swarm/services/tasks';
import { type Docker } from './docker';
import { readControlNetwork } from './networks';
import { removeVolumes } from './volumes';
import {
  type InfoResponse,
  type NodeResponse,
  type NetworkResponse,
  type SecretResponse,
} from './responses';
import { deleteIfPresent } from './local-volumes';

/** Returns the value of a cluster secret, or null if it cannot be derived yet. */
export type SecretValueProvider = (secret: DesiredSecret) => string | null;

/** Service requests have a longer timeout because Swarm may need to contact a registry. */
const SERVICE_TIMEOUT_MS = 15_000;

export async function applySwarmStep(
  docker: Docker,
  step: SwarmStep,
  valueOf: SecretValueProvider,
  authFor: RegistryAuthLookup,
): Promise<void> {
  switch (step.kind) {
    case 'create-network':
      return createNetwork(docker, step.network);
    case 'create-secret':
      return createSecret(docker, step.secret, valueOf(step.secret));
    case 'create-service':
      return createService(docker, step.service.spec, authFor);
    case 'update-service':
      return updateService(docker, step, authFor);
    case 'remove-service':
      return deleteIfPresent(docker, `/services/${step.id}`);
    case 'remove-secret':
      return deleteIfPresent(docker, `/secrets/${step.id}`);
    case 'remove-network':
      return removeNetwork(docker, step);
    case 'remove-volumes':
      return removeVolumes(docker, step, authFor);
  }
}

async function createNetwork(docker: Docker, network: DesiredNetwork): Promise<void> {
  const mtu = (await readControlNetwork(docker))?.mtu ?? null;
  const inherited = mtu === null ? {} : { [NETWORK_MTU_OPTION]: String(mtu) };
  await docker.post('/networks/create', {
    body: {
      Name: network.name,
      CheckDuplicate: true,
      Driver: 'overlay',
      Attachable: network.isAttachable ?? true,
      ...(network.subnet === undefined ? {} : { IPAM: { Config: [{ Subnet: network.subnet }] } }),
      Options: { ...inherited, ...network.options },
      Labels: { [CLUSTER_LABEL]: network.cluster },
    },
  });
}

async function createSecret(
  docker: Docker,
  { name, cluster, purpose }: DesiredSecret,
  value: string | null,
): Promise<void> {
  // Check that the value matches the fingerprint in the secret's name. Docker never returns a
  // secret's value, so a mismatch could not be detected later.
  if (value === null || name !== secretName(cluster, purpose, secretFingerprint(purpose, value))) {
    const text = `Could not create the secret ${name}: the cluster's key changed after this step was planned.`;
    throw new OperatingError('stale', 'StaleSecret', text);
  }
  const data = Buffer.from(value).toString('base64');
  const body = { Name: name, Labels: { [CLUSTER_LABEL]: cluster }, Data: data };
  await docker.post('/secrets/create', { body });
}

const imageOf = ({ TaskTemplate: template }: DesiredServiceSpec): string =>
  String(template.ContainerSpec['Image']);

async function createService(
  docker: Docker,
  spec: DesiredServiceSpec,
  authFor: RegistryAuthLookup,
): Promise<void> {
  const body = await withRotation(
    docker,
    await withIds(docker, await withReadOnlyRoot(docker, spec)),
  );
  const registryAuth = authFor(imageOf(spec));
  await docker.post('/services/create', { body, registryAuth, timeoutMs: SERVICE_TIMEOUT_MS });
}

async function updateService(
  docker: Docker,
  {
    id,
    version,
    differences,
    service: { spec, formerImportNetworkId },
  }: Extract<SwarmStep, { kind: 'update-service' }>,
  authFor: RegistryAuthLookup,
): Promise<void> {
  const path = `/services/${id}`;
  const { Spec: current } = (await docker.get(path)) as { readonly Spec: DesiredServiceSpec };
  const wanted = await withIds(docker, spec);
  // Preserve the settings that the user added to the service. An update replaces the whole service
  // spec, so any omitted field would be lost.
  const merged = mergeUserSettings(wanted, current, formerImportNetworkId);
  const next = differences.includes(ABANDONED_TASK) ? withNewTask(merged) : merged;
  const isReplaced = diffServiceSpec(wanted, current).some(replacesContainer);
  const body = isReplaced ? await withRotation(docker, await withReadOnlyRoot(docker, next)) : next;
  const registryAuth = authFor(imageOf(next)) ?? fallbackAuth(imageOf(current), imageOf(next));
  const options = { query: { version }, registryAuth, timeoutMs: SERVICE_TIMEOUT_MS };
  await docker.post(`${path}/update`, { ...options, body });
}

async function withReadOnlyRoot(
  docker: Docker,
  spec: DesiredServiceSpec,
): Promise<DesiredServiceSpec> {
  const { ContainerSpec, Placement } = spec.TaskTemplate;
  if (String(ContainerSpec['Args']) !== 'instance') return withRuntimeMounts(spec, undefined);
  const id = /node\.id==(\S+)/.exec(Placement.Constraints.join(' '))?.[1] ?? '';
  const node = (await docker.get(`/nodes/${id}`)) as NodeResponse;
  return withRuntimeMounts(spec, node.Description.Engine?.EngineVersion);
}

/** Has the effect of `docker service update --force`. */
function withNewTask(spec: DesiredServiceSpec): DesiredServiceSpec {
  const { ForceUpdate = 0 } = spec.TaskTemplate as { readonly ForceUpdate?: number };
  const TaskTemplate = { ...spec.TaskTemplate, ForceUpdate: ForceUpdate + 1 };
  return { ...spec, TaskTemplate };
}

/**
 * Chooses the X-Registry-Auth header when the operator has no credentials for the new image. If the
 * registry is unchanged, the header is omitted (null) so that Swarm keeps the stored credentials.
 * Otherwise the credentials are cleared. Changing credentials does not replace running containers.
 */
const fallbackAuth = (before: string, after: string): string | null =>
  imageRegistry(before) === imageRegistry(after) ? null : ANONYMOUS_REGISTRY_AUTH;

/** Whether a service spec change requires a new container. Changing a service label does not. */
const replacesContainer = (difference: string): boolean => !difference.startsWith('label ');

/**
 * Adds log rotation if the daemon's default log driver is ROTATING_LOG_DRIVER. Any other driver is
 * left as the administrator configured it.
 */
export async function withRotation<T extends LoggedService>(docker: Docker, spec: T): Promise<T> {
  const { LoggingDriver: defaultDriver } = (await docker.get('/info')) as InfoResponse;
  return defaultDriver === ROTATING_LOG_DRIVER ? withLogRotation(spec) : spec;
}

async function removeNetwork(
  docker: Docker,
  { id, ifUnused }: Extract<SwarmStep, { kind: 'remove-network' }>,
): Promise<void> {
  try {
    await deleteIfPresent(docker, `/networks/${id}`);
  } catch (error) {
    if (ifUnused !== true || !hasErrorCode(error, 'StillInUse')) throw error;
  }
}

// ── names to ids ─────────────────────────────────────────────────────────────────────────────

interface SecretReference {
  readonly SecretName: string;
}

/**
 * Resolves network and secret names to IDs, because network names can be ambiguous and Docker
 * requires IDs for secrets.
 */
async function withIds(docker: Docker, spec: DesiredServiceSpec): Promise<DesiredServiceSpec> {
  const { TaskTemplate: template } = spec;
  const references = (template.ContainerSpec['Secrets'] ?? []) as readonly SecretReference[];
  const networks = await Promise.all(
    template.Networks.map(async (network) => ({
      ...network,
      Target: await networkId(docker, network.Target),
    })),
  );
  const secrets = await Promise.all(
    references.map(async (reference) => ({
      ...reference,
      SecretID: await secretId(docker, reference.SecretName),
    })),
  );
  return {
    ...spec,
    TaskTemplate: {
      ...template,
      Networks: networks,
      ContainerSpec: { ...template.ContainerSpec, Secrets: secrets },
    },
  };
}

async function networkId(docker: Docker, name: string): Promise<string> {
  const query = { filters: { name: [name], scope: ['swarm'] } };
  const found = (await docker.get('/networks', { query })) as NetworkResponse[];
  return requireSingleId(
    `network ${name}`,
    found.filter((each) => each.Name === name).map((each) => each.Id),
  );
}

async function secretId(docker: Docker, name: string): Promise<string> {
  const query = { filters: { name: [name] } };
  const found = (await docker.get('/secrets', { query })) as SecretResponse[];
  const ids = found.filter((each) => each.Spec.Name === name).map((each) => each.ID);
  if (ids.length === 0 && !name.startsWith('pgswarm.')) {
    const text = `The Docker secret ${name} does not exist. Create it (docker secret create ${name} FILE), or correct the name in the cluster file.`;
    throw new OperatingError('refused', 'SecretMissing', text);
  }
  return requireSingleId(`secret ${name}`, ids);
}

/**
 * Returns the only ID in the list, or throws if there is not exactly one. Callers must first filter
 * by exact name, because Docker's name filter also matches prefixes.
 */
function requireSingleId(what: string, ids: readonly string[]): string {
  const [id, ...others] = ids;
  if (id !== undefined && others.length === 0) return id;
  const text = `There ${id === undefined ? 'is no' : 'is more than one'} ${what} in the Swarm.`;
  throw new OperatingError('stale', 'ReferenceMissing', text);
}
