/** Inspects, creates and updates the operator's service, network and root key. */
import { OperatingError, nullOnErrorCode } from '../../core/base/errors';
import { isLocalImage, withDefaultImageTag } from '../../core/swarm/services/image-name';
import { type ResolvedImage } from '../../core/swarm/installation/options';
import {
  controlNetworkSpec,
  DEFAULT_MTU,
  STACK_LABELS,
} from '../../core/swarm/installation/initial-service';
import { type SecretIdsByName } from '../../core/swarm/installation/secret-files';
import {
  type OperatorTask,
  type OperatorServiceState,
} from '../../core/swarm/installation/progress';
import { findUnusedRegistrySecrets } from '../../core/swarm/installation/registries';
import { type Platform, type ServiceSpec } from '../../core/swarm/installation/service-spec';
import {
  CLUSTER_LABEL,
  CONTROL_NETWORK,
  OPERATOR_SERVICE,
  ROOT_KEY_SECRET,
} from '../../core/base/names';
import { type RegistrySecret } from '../registry-secrets';
import { requireSwarmManager, type Docker } from './docker';
import { REGISTRY_TIMEOUT_MS } from './images';
import { readControlNetwork } from './networks';
import { ensureRootKey, findRootKeyFingerprint, importRootKey } from './root-key';
import {
  type NodeResponse,
  type SecretResponse,
  type ServiceResponse,
  type TaskResponse,
  type ContainerResponse,
} from './responses';
import { withRotation } from './apply';

/**
 * The timeout for creating or updating the operator service. It matches the timeout for cluster
 * services.
 */
const SERVICE_TIMEOUT_MS = 15_000;

export class InstallationClient {
  readonly #docker: Docker;
  readonly #isPrivate: boolean;

  /**
   * `isPrivate` must be true only if the connection to Docker is protected against eavesdropping.
   */
  constructor(docker: Docker, isPrivate: boolean) {
    this.#docker = docker;
    this.#isPrivate = isPrivate;
  }

  /**
   * Returns the operator service, or null if it does not exist. Throws unless the daemon is a
   * manager.
   */
  async service(): Promise<OperatorServiceState | null> {
    await requireSwarmManager(this.#docker);
    const found = await this.#docker
      .get(`/services/${OPERATOR_SERVICE}`)
      .catch(nullOnErrorCode('NotFound'));
    return found === null ? null : parseService(found as ServiceResponse<ServiceSpec>);
  }

  async secrets(): Promise<SecretIdsByName> {
    const all = (await this.#docker.get('/secrets')) as readonly SecretResponse[];
    return Object.fromEntries(all.map(({ ID: id, Spec: { Name: name } }) => [name, id]));
  }

  /**
   * Returns the ID of the root key secret, creating the secret if necessary. The key is never sent
   * over an insecure connection. Instead, the method returns undefined, and the operator leader
   * later creates the key through its local socket.
   */
  async rootKey(secrets: SecretIdsByName): Promise<string | undefined> {
    const existing = secrets[ROOT_KEY_SECRET];
    if (existing !== undefined || !this.#isPrivate) return existing;
    return await ensureRootKey(this.#docker);
  }

  isConnectionPrivate(): boolean {
    return this.#isPrivate;
  }

  async rootKeyFingerprint(secret: string = ROOT_KEY_SECRET): Promise<string | null> {
    return await findRootKeyFingerprint(this.#docker, secret);
  }

  async importRootKey(key: string): Promise<void> {
    await importRootKey(this.#docker, key);
  }

  /** Creates a secret from Base64 data. */
  async importSecret(name: string, data: string): Promise<void> {
    await this.#docker.post('/secrets/create', { body: { Name: name, Data: data } });
  }

  /** Returns the MTU of the control network, or null if none was specified. */
  async networkMtu(): Promise<number | null> {
    return (await readControlNetwork(this.#docker))?.mtu ?? null;
  }

  /** Returns the images used by the services of all clusters. */
  async serverImages(): Promise<readonly string[]> {
    const query = { filters: { label: [CLUSTER_LABEL] } };
    const all = (await this.#docker.get('/services', {
      query,
    })) as readonly ServiceResponse<ServiceSpec>[];
    return all.map(({ Spec: spec }) => spec.TaskTemplate.ContainerSpec.Image);
  }

  /**
   * Stores registry credentials in a secret and returns its ID. The secret is removed by `docker
   * stack rm pgswarm`.
   */
  async createRegistrySecret({ name, text }: RegistrySecret): Promise<string> {
    const body = { Name: name, Labels: STACK_LABELS, Data: Buffer.from(text).toString('base64') };
    const { ID: id } = (await this.#docker.post('/secrets/create', { body })) as { ID: string };
    return id;
  }

  /**
   * Removes registry secrets that are not referenced by the operator service's current spec or its
   * rollback spec.
   */
  async removeUnusedRegistrySecrets(): Promise<void> {
    const path = `/services/${OPERATOR_SERVICE}`;
    const { Spec: spec, PreviousSpec: before } = (await this.#docker.get(
      path,
    )) as ServiceResponse<ServiceSpec>;
    const specs = before == null ? [spec] : [spec, before];
    for (const id of findUnusedRegistrySecrets(await this.secrets(), specs)) {
      await this.#docker.delete(`/secrets/${id}`);
    }
  }

  /**
   * Creates the control network. Throws if it already exists with a different MTU, because a
   * network's MTU cannot be changed.
   */
  async ensureNetwork(mtu?: number): Promise<void> {
    const network = await readControlNetwork(this.#docker);
    if (network !== null) {
      requireSameMtu(mtu, network.mtu ?? DEFAULT_MTU);
      return;
    }
    const body = controlNetworkSpec(mtu);
    await this.#docker.post('/networks/create', { body }).catch(nullOnErrorCode('AlreadyExists'));
  }

  async create(spec: ServiceSpec, registryAuth: string | null): Promise<void> {
    const body = await withRotation(this.#docker, spec);
    const options = { body, registryAuth, timeoutMs: SERVICE_TIMEOUT_MS };
    await this.#docker.post('/services/create', options);
  }

  /**
   * Updates the operator service. Throws a `stale` error if the service has changed since it was
   * read.
   */
  async update(
    { id, version }: OperatorServiceState,
    spec: ServiceSpec,
    registryAuth: string | null,
  ): Promise<void> {
    const body = await withRotation(this.#docker, spec);
    const options = { body, registryAuth, timeoutMs: SERVICE_TIMEOUT_MS };
    await this.#docker.post(`/services/${id}/update`, { query: { version }, ...options });
  }

  async tasks(): Promise<readonly OperatorTask[]> {
    const query = { filters: { service: [OPERATOR_SERVICE] } };
    const [tasks, nodes] = await Promise.all([
      this.#docker.get('/tasks', { query }) as Promise<readonly TaskResponse[]>,
      this.#docker.get('/nodes') as Promise<readonly NodeResponse[]>,
    ]);
    const names = new Map(nodes.map((node) => [node.ID, node.Description.Hostname]));
    return tasks.map(({ ID: id, NodeID: node = '', DesiredState: desired, Status: status }) => ({
      id,
      node: names.get(node) ?? node,
      state: status.State,
      shouldRun: ACTIVE_DESIRED_STATES.includes(desired),
      error: (status.Err ?? '').trim(),
    }));
  }

  /**
   * Pins a tag to its current registry digest, as `docker` does, so that all nodes run the same
   * image.
   */
  async resolve(name: string, registryAuth: string | null): Promise<ResolvedImage> {
    if (isLocalImage(name) || name.includes('@')) return { name, pinned: null };
    const image = withDefaultImageTag(name);
    const options = { registryAuth, timeoutMs: REGISTRY_TIMEOUT_MS };
    const found = await this.#docker.get(`/distribution/${image}/json`, options);
    const { Descriptor: descriptor, Platforms: platforms } = found as DistributionResponse;
    const pinned = {
      image: `${image}@${descriptor.digest}`,
      platforms: normalizePlatforms(platforms),
    };
    return { name, pinned };
  }

  /**
   * Whether the image `name` has been rebuilt or reloaded since the operator on this manager was
   * started.
   */
  async isOutdated(name: string): Promise<boolean> {
    const label = [`com.docker.swarm.service.name=${OPERATOR_SERVICE}`];
    const query = { filters: { label, status: ['running'] } };
    const [container] = (await this.#docker.get('/containers/json', {
      query,
    })) as ContainerResponse[];
    if (container === undefined) return false;
    const image = await this.#docker.get(`/images/${name}/json`).catch(nullOnErrorCode('NotFound'));
    return image !== null && (image as { Id: string }).Id !== container.ImageID;
  }
}

// ── Docker API responses ─────────────────────────────────────────────────────────────────────────

/**
 * The `DesiredState` values of active tasks. A `ready` task is waiting for its predecessor to stop.
 */
const ACTIVE_DESIRED_STATES: readonly string[] = ['running', 'ready'];

interface DistributionResponse {
  readonly Descriptor: { readonly digest: string };
  readonly Platforms?: readonly { readonly architecture: string; readonly os: string }[] | null;
}

function requireSameMtu(mtu: number | undefined, present: number): void {
  if (mtu === undefined || mtu === present) return;
  const text = `The network ${CONTROL_NETWORK} has an MTU of ${present}, and Docker cannot change the MTU of an existing network. Remove the operators and all servers, then run: docker network rm ${CONTROL_NETWORK}`;
  throw new OperatingError('refused', 'NetworkDiffers', text);
}

function parseService({
  ID: id,
  Version,
  Spec: spec,
  UpdateStatus: status,
}: ServiceResponse<ServiceSpec>): OperatorServiceState {
  // An empty state means that no update has started.
  const update =
    status?.State === undefined || status.State === ''
      ? null
      : { state: status.State, message: status.Message ?? '' };
  return { id, version: Version.Index, spec, update };
}

/**
 * Normalizes an image's platform list as the Docker CLI does. Attestation entries are dropped. For
 * `arm` entries, only the OS is kept, because nodes report that architecture as `armv7l`.
 */
function normalizePlatforms(all: DistributionResponse['Platforms']): readonly Platform[] {
  const found = (all ?? [])
    .filter(({ architecture, os }) => architecture !== 'unknown' && os !== 'unknown')
    .map(({ architecture, os }) =>
      architecture === 'arm' ? { OS: os } : { Architecture: architecture, OS: os },
    );
  const texts = new Set(found.map((each) => JSON.stringify(each)));
  return [...texts].map((text) => JSON.parse(text) as Platform);
}
