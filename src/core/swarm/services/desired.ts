/**
 * Builds the desired Swarm objects for a cluster: a network, secrets and one service per server.
 * Each service is pinned to its node and named volumes. Service definitions do not depend on the
 * replication role, so a role change never replaces a container.
 */
import { omitUndefined } from '../../base/objects';
import {
  CLUSTER_LABEL,
  CONTROL_NETWORK,
  networkName,
  OPERATOR_SERVICE,
  POSTGRES_PORT,
  proxyNetworkName,
  secretName,
  sharedVolumeName,
  SERVER_LABEL,
  serviceName,
  type KeyFingerprints,
  type KeyPurpose,
  type SecretPurpose,
} from '../../base/names';
import {
  type EndpointNetworkSpec,
  type ResourceQuantities,
  type NetworkSpec,
  type ServerSpec,
  type Spec,
} from '../../model/spec/spec';
import { listSecretReferences } from '../../model/spec/secret-references';
import { MANAGED_SETTINGS_LABEL } from './user-settings';
import { type ObservedNode } from '../../model/observation';
import {
  type DesiredNetwork,
  type DesiredService,
  type DesiredSwarmObjects,
} from '../../model/steps';
import { buildMountPointEnv, buildVolumeMount } from '../storage/mounts';
import { type ImportSpec } from '../../model/types/import';

import { publishesServerPorts } from '../../model/spec/published-ports';

/** Distinguishes a cluster's objects from those of an earlier cluster with the same name. */
export const CLUSTER_UID_LABEL = 'dev.pgswarm.uid';

export const DATA_MOUNT_PATH = '/var/lib/pgswarm/data';
/** The mount point of shared storage, which has a data directory for each server. */
export const SHARED_STORAGE_MOUNT_PATH = '/var/lib/pgswarm/shared';
export const ARCHIVE_MOUNT_PATH = '/var/lib/pgswarm/archive';
/** The read-only mount point of the archive from which the cluster is bootstrapped. */
export const RESTORE_SOURCE_MOUNT_PATH = '/var/lib/pgswarm/source';
/** The mount point of the volume that holds the off-site copy (`archive.remote.volume`). */
export const OFF_SITE_MOUNT_PATH = '/var/lib/pgswarm/remote';

/** The default of `spec.stopGracePeriod`, the time between SIGTERM and SIGKILL. */
export const STOP_GRACE_PERIOD_MS = 60_000;
/** The delay before Swarm restarts an exited container. The number of restarts is unlimited. */
const RESTART_DELAY_MS = 2_000;
/**
 * The size of `/dev/shm`, which parallel queries use (PostgreSQL manual:
 * `dynamic_shared_memory_type`). Docker's default of 64 MB causes "could not resize shared memory
 * segment". Unused pages consume no memory.
 */
const SHARED_MEMORY_BYTES = 1024 ** 3;
/** World-writable with the sticky bit, the standard mode of `/dev/shm`. */
const SHARED_MEMORY_MODE = 0o1777;

/** Only root can open this directory, so it is never mistaken for an empty archive. */
const ARCHIVE_PLACEHOLDER = {
  Type: 'tmpfs',
  Target: ARCHIVE_MOUNT_PATH,
  ReadOnly: true,
  TmpfsOptions: { Mode: 0o700 },
};

/** The UID and GID of `postgres` in the image. Docker requires a string. */
const POSTGRES_UID = '999';
const SECRET_MODE = 0o400;

/** Docker counts durations in nanoseconds. */
const NANOSECONDS = 1_000_000;
/** Docker expresses CPU limits and reservations in billionths of a CPU. */
const NANO = 1_000_000_000;

const PURPOSES: readonly KeyPurpose[] = ['control', 'owner', 'replication'];

interface KeySecret {
  readonly purpose: SecretPurpose;
  readonly name: string;
}

/**
 * The Docker secrets that provide each server's keys. During a key rotation, they include the new
 * keys.
 */
const keySecrets = (
  { cluster }: Spec,
  { fingerprints }: Pick<DesiredSwarmObjectInputs, 'fingerprints'>,
): readonly KeySecret[] => [
  ...PURPOSES.map((purpose) => ({
    purpose,
    name: secretName(cluster, purpose, fingerprints[purpose]),
  })),
  ...(fingerprints.next === undefined
    ? []
    : [{ purpose: 'next' as const, name: secretName(cluster, 'next', fingerprints.next) }]),
];

/**
 * The inputs needed in addition to the spec. They come from the state record, the operator and the
 * observed nodes.
 */
export interface DesiredSwarmObjectInputs {
  readonly uid: string;
  /** The image to use if the spec does not set one. */
  readonly image: string;
  /** The node ID of each server. No service is created for a server until it has an entry. */
  readonly nodeIds: Readonly<Record<string, string>>;
  /** Replaces the declared ports. Null means that the server publishes none. */
  readonly ports?: Readonly<Record<string, number | null>>;
  /** The host name and address of each server's node, if known. */
  readonly nodeNames?: Readonly<Record<string, readonly string[]>>;
  /**
   * The explicitly configured endpoint nodes, omitting unresolved ones. If absent, endpoints run on
   * the servers' nodes.
   */
  readonly endpointNodes?: readonly ObservedNode[];
  /** The subnet of the proxy network. Absent unless `pooling` is `none` and the network exists. */
  readonly proxySubnet?: string;
  /** The entries of `endpoint.networks` that can be applied. */
  readonly joinedNetworks?: readonly EndpointNetworkSpec[];
  /** The secret and network of an import's source, for as long as the servers need them. */
  readonly importSource?: Pick<ImportSpec, 'secret' | 'network'>;
  readonly formerImportNetworkId?: string | undefined;
  /** The servers that run without their archive, because its disk is not mounted. */
  readonly withoutArchive?: readonly string[];
  /** The servers that run without the off-site volume, because Docker could not mount it. */
  readonly withoutOffSiteVolume?: readonly string[];
  readonly fingerprints: KeyFingerprints;
  /** The server that is initialized first, or null once the cluster has data. */
  readonly first: string | null;
}

export function buildDesiredSwarmObjects(
  spec: Spec,
  inputs: DesiredSwarmObjectInputs,
): DesiredSwarmObjects {
  const { cluster } = spec;
  return {
    network: buildDesiredNetwork(spec),
    secrets: keySecrets(spec, inputs).map((secret) => ({ ...secret, cluster })),
    services: spec.servers.flatMap((server) => {
      const nodeId = inputs.nodeIds[server.name];
      return nodeId === undefined ? [] : [desiredService(spec, server, nodeId, inputs)];
    }),
  };
}

export const buildDesiredNetwork = ({ cluster, network }: Spec): DesiredNetwork =>
  withNetworkOptions(network, { name: networkName(cluster), cluster, subnet: network.subnet });

export function withNetworkOptions(spec: NetworkSpec, network: DesiredNetwork): DesiredNetwork {
  const options = buildNetworkOptions(spec);
  return Object.keys(options).length === 0 ? network : { ...network, options };
}

/** Options for Docker's overlay driver (`docker network create --opt`). */
export const buildNetworkOptions = ({
  mtu,
  encrypted,
}: NetworkSpec): Readonly<Record<string, string>> => ({
  ...(mtu === undefined ? {} : { 'com.docker.network.driver.mtu': String(mtu) }),
  ...(encrypted === true ? { encrypted: '' } : {}),
});

/** Builds a server's service definition (Docker API v1.41, `ServiceCreate`). */
function desiredService(
  spec: Spec,
  server: ServerSpec,
  nodeId: string,
  inputs: DesiredSwarmObjectInputs,
): DesiredService {
  const { cluster, resources, logging } = spec;
  const name = serviceName(cluster, server.name);
  const { [server.name]: port = server.port } = inputs.ports ?? {};
  const importNetwork = inputs.importSource?.network;
  const identity = { [CLUSTER_LABEL]: cluster, [SERVER_LABEL]: server.name };
  return {
    name,
    server: server.name,
    ...omitUndefined({ formerImportNetworkId: inputs.formerImportNetworkId }),
    spec: {
      Name: name,
      Labels: { ...identity, [CLUSTER_UID_LABEL]: inputs.uid, ...specManagedLabel(spec) },
      TaskTemplate: {
        ContainerSpec: containerOf(spec, server, inputs, identity),
        // Use the node ID, because host names may not be unique.
        Placement: { Constraints: [`node.id==${nodeId}`] },
        RestartPolicy: { Condition: 'any', Delay: RESTART_DELAY_MS * NANOSECONDS, MaxAttempts: 0 },
        Networks: [
          { Target: networkName(cluster), Aliases: [server.name] },
          { Target: CONTROL_NETWORK },
          ...(inputs.proxySubnet === undefined ? [] : [{ Target: proxyNetworkName(cluster) }]),
          ...(importNetwork === undefined ? [] : [{ Target: importNetwork }]),
        ],
        ...omitUndefined({
          Resources: resources && {
            Limits: amountsOf(resources.limits),
            Reservations: amountsOf(resources.reservations),
          },
          LogDriver: logging && { Name: logging.driver, Options: logging.options },
        }),
      },
      ...buildSingleTaskSettings(publishesServerPorts(spec) ? port : null),
    },
  };
}

/** The settings that servers and endpoints share. `port` is null if none is published. */
export const buildSingleTaskSettings = (
  port: number | null,
): Pick<DesiredService['spec'], 'Mode' | 'UpdateConfig' | 'EndpointSpec'> => ({
  Mode: { Replicated: { Replicas: 1 } },
  // Avoid running two containers on the same volume or host port.
  UpdateConfig: { Parallelism: 1, Order: 'stop-first' },
  // Bypass the virtual IP and the routing mesh, so that the port is published only on the task's node.
  EndpointSpec: {
    Mode: 'dnsrr',
    Ports:
      port === null
        ? []
        : [
            {
              Protocol: 'tcp',
              TargetPort: POSTGRES_PORT,
              PublishedPort: port,
              PublishMode: 'host',
            },
          ],
  },
});

/**
 * Builds a label that lists the optional service settings defined in the spec. pgswarm does not
 * manage the unlisted ones. The label is omitted if the list is empty.
 */
function specManagedLabel({
  resources,
  ulimits = {},
  logging,
}: Spec): Readonly<Record<string, string>> {
  const set = [
    ...(resources === undefined ? [] : ['resources']),
    ...Object.keys(ulimits).map((name) => `ulimits.${name}`),
    ...(logging === undefined ? [] : ['logging']),
  ];
  return set.length === 0 ? {} : { [MANAGED_SETTINGS_LABEL]: set.join(' ') };
}

const amountsOf = ({ cpus, memoryBytes }: ResourceQuantities): unknown => ({
  NanoCPUs: Math.round(cpus * NANO),
  MemoryBytes: memoryBytes,
});

function containerOf(
  spec: Spec,
  server: ServerSpec,
  inputs: DesiredSwarmObjectInputs,
  identity: Readonly<Record<string, string>>,
): Readonly<Record<string, unknown>> {
  const { cluster, ulimits, stopGracePeriodMs = STOP_GRACE_PERIOD_MS } = spec;
  return {
    Image: spec.image ?? inputs.image,
    Args: ['instance'],
    Hostname: server.name,
    Labels: identity,
    Env: [
      `PGSWARM_CLUSTER=${cluster}`,
      `PGSWARM_OPERATOR=tasks.${OPERATOR_SERVICE}`,
      `PGSWARM_SERVER=${server.name}`,
      `PGSWARM_STOP_GRACE_MS=${stopGracePeriodMs}`,
      ...sharedStorageEnv(spec, server),
      ...buildMountPointEnv(server),
      ...(inputs.proxySubnet === undefined ? [] : [`PGSWARM_PROXY_SUBNET=${inputs.proxySubnet}`]),
      // Docker expands this template to the task ID, which Swarm uses when it reports the
      // container's exit.
      'PGSWARM_TASK={{.Task.ID}}',
    ],
    // The image has its own init process.
    Init: false,
    StopGracePeriod: stopGracePeriodMs * NANOSECONDS,
    // No capabilities are needed, because all processes run as the unprivileged owner of the
    // volumes.
    CapabilityDrop: ['ALL'],
    ...(ulimits && {
      Ulimits: Object.entries(ulimits).map(([Name, limit]) => ({ Name, Soft: limit, Hard: limit })),
    }),
    Mounts: [
      dataMount(spec, server, identity),
      inputs.withoutArchive?.includes(server.name) === true
        ? ARCHIVE_PLACEHOLDER
        : buildVolumeMount(cluster, server, {
            kind: 'archive',
            target: ARCHIVE_MOUNT_PATH,
            labels: identity,
          }),
      ...bootstrapSourceMounts(spec, server, inputs),
      ...(inputs.withoutOffSiteVolume?.includes(server.name) === true
        ? [{ ...ARCHIVE_PLACEHOLDER, Target: OFF_SITE_MOUNT_PATH }]
        : remoteVolume(spec)),
      {
        Type: 'tmpfs',
        Target: '/dev/shm',
        TmpfsOptions: { SizeBytes: SHARED_MEMORY_BYTES, Mode: SHARED_MEMORY_MODE },
      },
    ],
    Secrets: [
      ...keySecrets(spec, inputs).map(({ purpose, name }) => buildSecretMount(purpose, name)),
      ...userSecretMounts(spec, inputs),
    ],
  };
}

/**
 * Makes the root file system of a server or an endpoint read-only, so that only temporary files can be
 * stored outside its volumes. A server gets a tmpfs for its sockets, and one for its keys, which queries cannot
 * fill as they can `/dev/shm`. Apply this only to a service that gets a new container anyway.
 *
 * Before runc 1.1.8, a tmpfs belongs to root and has the mode of the directory that it covers, which
 * is 0700 in images before 0.6.0. A server on such an engine therefore keeps a writable root.
 */
export function withRuntimeMounts(
  spec: DesiredService['spec'],
  engineVersion: string | undefined,
): DesiredService['spec'] {
  const { ContainerSpec: container } = spec.TaskTemplate;
  const withChanges = (changes: object): DesiredService['spec'] => ({
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...container, ...changes } },
  });
  if (String(container['Args']) === 'endpoint') return withChanges({ ReadOnly: true });
  if (String(container['Args']) !== 'instance') return spec;
  const isReadOnly = Number.parseInt(engineVersion ?? '', 10) >= FIRST_ENGINE_WITH_TMPFS_MODE;
  const mounts = (container['Mounts'] ?? []) as readonly { readonly Target: string }[];
  const TmpfsOptions = { SizeBytes: SHARED_MEMORY_BYTES, Mode: SHARED_MEMORY_MODE };
  const inMemory = (Target: string) => ({ Type: 'tmpfs', Target, TmpfsOptions });
  // pg_dump's tar format spools whole tables in /tmp, whatever TMPDIR says. Swarm removes an
  // anonymous volume together with its container.
  const writable = [inMemory('/run/pgswarm'), { Type: 'volume', Target: '/tmp' }];
  const added = [inMemory('/run/pgswarm-memory'), ...(isReadOnly ? writable : [])].filter(
    ({ Target }) => mounts.every((mount) => mount.Target !== Target),
  );
  return withChanges({ Mounts: [...mounts, ...added], ...(isReadOnly ? { ReadOnly: true } : {}) });
}

const FIRST_ENGINE_WITH_TMPFS_MODE = 25;

/** Mounts a secret under `/run/secrets`, readable only by `postgres`. */
export const buildSecretMount = (file: string, name: string): unknown => ({
  SecretName: name,
  File: { Name: file, UID: POSTGRES_UID, GID: POSTGRES_UID, Mode: SECRET_MODE },
});

/**
 * An import's secret is mounted only while the servers need it, whatever the spec says.
 * Subscriptions that use the same secret share one file.
 */
function userSecretMounts(
  spec: Spec,
  { importSource }: DesiredSwarmObjectInputs,
): readonly unknown[] {
  const secrets = listSecretReferences({ ...spec, bootstrap: { import: importSource } });
  const files = new Map(secrets.map(({ file, name }) => [file, name]));
  return [...files].map(([file, name]) => buildSecretMount(file, name));
}

const remoteVolume = ({ archive: { remote } }: Spec): readonly unknown[] =>
  remote?.volume === undefined
    ? []
    : [{ Type: 'volume', Source: remote.volume, Target: OFF_SITE_MOUNT_PATH }];

export const userCertificateMounts = ({ tls }: Spec): readonly unknown[] =>
  listSecretReferences({ tls }).map(({ file, name }) => buildSecretMount(file, name));

function dataMount(
  { cluster, sharedStorage }: Spec,
  server: ServerSpec,
  labels: Readonly<Record<string, string>>,
): unknown {
  if (sharedStorage === undefined) {
    return buildVolumeMount(cluster, server, { kind: 'data', target: DATA_MOUNT_PATH, labels });
  }
  if ('path' in sharedStorage) {
    return { Type: 'bind', Source: sharedStorage.path, Target: SHARED_STORAGE_MOUNT_PATH };
  }
  const { driver, options } = sharedStorage;
  return {
    Type: 'volume',
    Source: sharedVolumeName(cluster),
    Target: SHARED_STORAGE_MOUNT_PATH,
    VolumeOptions: { Labels: labels, DriverConfig: { Name: driver, Options: options } },
  };
}

/**
 * Builds the environment variables for shared storage. The paths include the cluster name, because
 * several clusters may use the same storage.
 */
function sharedStorageEnv(
  { cluster, sharedStorage }: Spec,
  { name }: ServerSpec,
): readonly string[] {
  if (sharedStorage === undefined) return [];
  const folder = `${SHARED_STORAGE_MOUNT_PATH}/${cluster}`;
  return [`PGSWARM_SHARED_DIR=${folder}`, `PGSWARM_DATA_DIR=${folder}/${name}`];
}

/**
 * Returns the mount for the archive from which the cluster is bootstrapped. Only the first server
 * needs this mount, and only during initialization. See `isKeptSourceMount`.
 */
function bootstrapSourceMounts(
  { bootstrap }: Spec,
  { name }: ServerSpec,
  { first }: DesiredSwarmObjectInputs,
): unknown[] {
  if (bootstrap?.restore === undefined || name !== first) return [];
  const { volume, path, remoteOf } = bootstrap.restore;
  if (remoteOf !== undefined) return [];
  const source =
    path === undefined
      ? { Type: 'volume', Source: volume }
      : { Type: 'bind', Source: `${path}/${volume}` };
  return [{ ...source, Target: RESTORE_SOURCE_MOUNT_PATH, ReadOnly: true }];
}
