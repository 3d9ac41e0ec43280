/**
 * Converts a validated document to a spec. Applies defaults, converts durations to milliseconds and
 * sizes to bytes, and normalizes ordering.
 */
import { mapValues, omitUndefined } from '../../base/objects';
import { parseNodeSelector } from '../../model/node-selection';
import { FIRST_CANDIDATE_SUBNET } from './free-subnet';
import {
  DEFAULTS,
  type ImportSource,
  type NodeChoice,
  type PostgresCluster,
  type RemoteArchive,
  type RestoreSource,
} from '../../model/spec/generated';
import {
  readEndpoint,
  readSpecDraft,
  readSynchronous,
  type EndpointDocument,
} from '../../model/spec/draft';
import { choosePublishedPorts } from '../../model/spec/published-ports';
import { ROTATING_LOG_DRIVER, LOG_ROTATION_OPTIONS } from '../../swarm/services/user-settings';
import { buildBootstrapRestoreConfig } from '../../backups/restore/bootstrap';
import { parseDuration, parseSize, type ParsedQuantity } from '../../base/quantities';
import type {
  ResourceQuantities,
  ArchiveSpec,
  BackupSpec,
  EndpointSpec,
  LoggingSpec,
  NetworkSpec,
  NodeSelector,
  RoleSpec,
  ServerSpec,
  Spec,
  UpdateSpec,
} from '../../model/spec/spec';
import { withPreloadedExtensions } from '../../databases/preloading';
import { type ParameterValue, formatParameterValue } from '../../databases/parameter-values';
import { DEFAULT_SCHEDULE } from '../../model/spec/former-defaults';

type BackupDocument = NonNullable<PostgresCluster['spec']['backup']>;

/** Builds a spec by applying defaults to a document. `subnet` is the default subnet. */
export function applySpecDefaults(
  document: PostgresCluster,
  subnet = FIRST_CANDIDATE_SUBNET,
): Spec {
  const { metadata, spec } = document;
  const postgres = { ...DEFAULTS.postgres, ...spec.postgres };
  const switchover = { ...DEFAULTS.switchover, ...spec.switchover };
  const failover = { ...DEFAULTS.failover, ...spec.failover };
  const archive = { ...DEFAULTS.archive, ...spec.archive };
  const synchronous = readSynchronous(spec.replication?.synchronous);
  const declared = declaredObjects(spec, postgres.owner);
  const published = choosePublishedPorts(readSpecDraft(spec));
  const endpoint = readEndpoint(spec.endpoint);
  return {
    cluster: metadata.name,
    image: spec.image ?? null,
    postgres: {
      version: postgres.version,
      parameters: sortedByName(
        withPreloadedExtensions(parametersAsText(postgres.parameters), declared.databases),
      ),
      hba: [...postgres.hba],
      ...(postgres.allowMd5Passwords === true ? { allowMd5Passwords: true as const } : {}),
      database: postgres.database,
      owner: postgres.owner,
    },
    network: { ...networkOf(spec.network, subnet), ...published },
    primary: spec.primary,
    servers: spec.servers
      .map((server) => ({
        name: server.name,
        node: nodeSelector(server.node),
        port: server.port ?? DEFAULTS.servers.port,
        ...delaySettings(server),
        ...storageOf(server),
        ...omitUndefined({ upstream: server.upstream }),
      }))
      .sort((a, b) => compare(a.name, b.name)),
    ...(spec.bootstrap === undefined ? {} : { bootstrap: bootstrapOf(spec.bootstrap) }),
    replication: {
      synchronous:
        synchronous === undefined ? null : { ...DEFAULTS.replication.synchronous, ...synchronous },
      ...(spec.replication?.synchronous === false ? { isAsynchronous: true as const } : {}),
    },
    switchover: {
      lagBytesMax: valueOf(parseSize(switchover.maxLag)),
      timeoutMs: valueOf(parseDuration(switchover.timeout)),
    },
    failover: {
      mode: failover.mode,
      ttlMs: valueOf(parseDuration(failover.ttl)),
      lagBytesMax: valueOf(parseSize(failover.maxLag)),
      delayMs: valueOf(parseDuration(failover.delay)),
      diskTimeoutMs: valueOf(parseDuration(failover.diskTimeout)),
      priorities: sortedByName(failover.priorities),
      failback: failover.failback,
      failbackAfterMs: valueOf(parseDuration(failover.failbackAfter)),
    },
    update: updateOf(spec.update),
    ...sharedStorageOf(spec.sharedStorage),
    ...declared,
    ...replicatedTables(spec, postgres.database),
    // TLS is required by default if a port is published.
    tls: { mode: published.publishPorts === false ? 'offered' : 'required', ...spec.tls },
    ...(endpoint === undefined ? {} : { endpoint: endpointOf(endpoint) }),
    archive: {
      compression: archive.compression,
      timeoutMs: valueOf(parseDuration(archive.timeout)),
      ...remoteOf(spec.archive?.remote),
    },
    backup: backupOf(spec.backup),
    ...containerOf(spec),
    ...omitUndefined({ stopGracePeriodMs: msOf(spec.stopGracePeriod) }),
    deletionPolicy: spec.deletionPolicy ?? DEFAULTS.deletionPolicy,
  };
}

const msOf = (text: string | undefined): number | undefined =>
  text === undefined ? undefined : valueOf(parseDuration(text));

function remoteOf(remote: RemoteArchive | undefined): Pick<ArchiveSpec, 'remote'> {
  if (remote === undefined) return {};
  const { s3, sftp, maxRate, retention = {}, ...rest } = remote;
  const rate = maxRate === undefined ? {} : { bytesPerSecondMax: valueOf(parseSize(maxRate)) };
  const region = DEFAULTS.archive.remote.s3.region;
  const { maxAge: _, ...counts } = retention;
  return {
    remote: {
      ...rest,
      ...rate,
      ...(s3 === undefined ? {} : { s3: { region, ...s3 } }),
      ...(sftp === undefined ? {} : { sftp: { ...DEFAULTS.archive.remote.sftp, ...sftp } }),
      ...(Object.keys(retention).length === 0
        ? {}
        : { retention: { ...counts, ...retentionOf(retention) } }),
    },
  };
}

function sharedStorageOf(
  storage: PostgresCluster['spec']['sharedStorage'],
): Pick<Spec, 'sharedStorage'> {
  if (storage === undefined) return {};
  const { path, driver = 'local', options = {} } = storage;
  return { sharedStorage: path === undefined ? { driver, options: { ...options } } : { path } };
}

function storageOf({
  storage = {},
}: PostgresCluster['spec']['servers'][number]): Pick<ServerSpec, 'storage'> {
  const entries = Object.entries(storage).map(
    ([kind, { path, driver = 'local', options }]) =>
      [kind, path === undefined ? { driver, options: { ...options } } : { path }] as const,
  );
  return entries.length === 0 ? {} : { storage: Object.fromEntries(entries) };
}

function updateOf({ primary, window }: PostgresCluster['spec']['update'] = {}): UpdateSpec {
  const { window: usual, ...others } = DEFAULTS.update;
  const chosen = { ...others, ...(primary === undefined ? {} : { primary }) };
  if (window === undefined) return chosen;
  const { schedule, timeZone, duration } = { ...usual, ...window };
  return { ...chosen, window: { schedule, timeZone, forMs: valueOf(parseDuration(duration)) } };
}

/** The privileges and settings of each `access` preset (PostgreSQL manual: "Predefined Roles"). */
const ACCESS: Readonly<Record<string, Pick<RoleSpec, 'memberOf' | 'settings' | 'replication'>>> = {
  reader: { memberOf: ['pg_read_all_data'], settings: { default_transaction_read_only: 'on' } },
  dump: { memberOf: ['pg_read_all_data'], settings: {} },
  monitor: { memberOf: ['pg_monitor'], settings: {} },
  // The privileges that CREATE SUBSCRIPTION needs on the publisher (manual: "Logical Replication",
  // "Security").
  replication: { memberOf: ['pg_read_all_data'], settings: {}, replication: true },
};
const NO_ACCESS: (typeof ACCESS)[string] = { memberOf: [], settings: {} };

function declaredObjects(
  { roles: declared, databases, postgres }: PostgresCluster['spec'],
  owner: string,
): Pick<Spec, 'roles' | 'databases'> {
  const superuser = postgres.networkSuperuser;
  const roles: typeof declared =
    superuser === undefined ? declared : [...(declared ?? []), { name: 'postgres', ...superuser }];
  return omitUndefined({
    roles: roles?.map(({ access, memberOf = [], settings = {}, ...role }) => {
      const usual = ACCESS[access ?? ''] ?? NO_ACCESS;
      return {
        ...DEFAULTS.roles,
        ...role,
        ...omitUndefined({ replication: usual.replication }),
        memberOf: [...usual.memberOf, ...memberOf],
        settings: { ...usual.settings, ...parametersAsText(settings) },
      };
    }),
    databases: databases?.map(({ extensions = [], settings, ...database }) => ({
      ...DEFAULTS.databases,
      owner,
      ...database,
      // The project and its package are called pgvector, but the extension is not.
      extensions: extensions.map((each) => each.replace(/^pgvector(?==|$)/, 'vector')),
      ...(settings && { settings: parametersAsText(settings) }),
    })),
  });
}

const CHANGES = ['insert', 'update', 'delete', 'truncate'] as const;

const replicatedTables = (
  { publications, subscriptions }: PostgresCluster['spec'],
  first: string,
): Pick<Spec, 'publications' | 'subscriptions'> =>
  omitUndefined({
    publications: publications?.map(
      ({ name, database = first, tables = [], schemas = [], publish = CHANGES }) => ({
        name,
        database,
        tables: [...tables],
        schemas: [...schemas],
        publish: CHANGES.filter((each) => publish.includes(each)),
      }),
    ),
    subscriptions: subscriptions?.map(({ name, database = first, publications: of, from }) => ({
      name,
      database,
      publications: [...of],
      from: { ...DEFAULTS.subscriptions.from, database, ...from, hosts: [...from.hosts] },
    })),
  });

function endpointOf(endpoint: EndpointDocument): EndpointSpec {
  const { port, readOnlyPort = null, pooling, maxClients } = { ...DEFAULTS.endpoint, ...endpoint };
  const { nodes, drainTimeout } = endpoint;
  const networks = (endpoint.networks ?? []).map(
    ({ name, aliases = [], readOnlyAliases = [] }) => ({
      name,
      aliases: aliases.map((alias) => alias.toLowerCase()),
      readOnlyAliases: readOnlyAliases.map((alias) => alias.toLowerCase()),
    }),
  );
  return {
    port,
    readOnlyPort,
    pooling,
    clientsMax: maxClients,
    ...omitUndefined({ nodes: nodes?.map(parseNodeSelector), drainTimeoutMs: msOf(drainTimeout) }),
    networks,
  };
}

/**
 * Converts the container settings. Settings that the document does not specify are omitted, so that
 * pgswarm does not manage them.
 */
const containerOf = ({
  resources,
  ulimits,
  logging,
}: PostgresCluster['spec']): Pick<Spec, 'resources' | 'ulimits' | 'logging'> =>
  omitUndefined({
    resources: resources && {
      limits: amountsOf(resources.limits),
      reservations: amountsOf(resources.reservations),
    },
    ulimits: ulimits && sortedByName({ ...ulimits }),
    logging: logging && loggingOf(logging),
  });

const amountsOf = ({
  cpus = 0,
  memory,
}: { readonly cpus?: number; readonly memory?: string } = {}): ResourceQuantities => ({
  cpus,
  memoryBytes: memory === undefined ? 0 : valueOf(parseSize(memory)),
});

function loggingOf({
  driver = ROTATING_LOG_DRIVER,
  options,
}: NonNullable<PostgresCluster['spec']['logging']>): LoggingSpec {
  const own = driver === ROTATING_LOG_DRIVER ? LOG_ROTATION_OPTIONS : {};
  return { driver, options: options === undefined ? own : parametersAsText(options) };
}

function networkOf(
  { subnet, mtu, encrypted }: NonNullable<PostgresCluster['spec']['network']> = {},
  free: string,
): NetworkSpec {
  return {
    subnet: subnet ?? free,
    ...(mtu === undefined ? {} : { mtu }),
    ...(encrypted === true ? { encrypted } : {}),
  };
}

const retentionOf = ({
  keep,
  maxAge,
}: BackupDocument['retention'] = {}): BackupSpec['retention'] => ({
  keep: keep ?? null,
  maxAgeMs: msOf(maxAge) ?? null,
});

function backupOf({
  retention = DEFAULTS.backup.retention,
  schedules = [DEFAULT_SCHEDULE],
  drill,
}: BackupDocument = {}): BackupSpec {
  return {
    retention: retentionOf(retention),
    schedules: schedules.map((schedule) => ({
      server: null,
      ...DEFAULTS.backup.schedules,
      ...schedule,
    })),
    ...(drill && {
      drill: { schedule: null, query: null, server: null, ...DEFAULTS.backup.drill, ...drill },
    }),
  };
}

const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

const sortedByName = <Value>(values: Readonly<Record<string, Value>>): Record<string, Value> =>
  Object.fromEntries(Object.entries(values).sort(([a], [b]) => compare(a, b)));

const parametersAsText = (
  parameters: Readonly<Record<string, ParameterValue>>,
): Record<string, string> => sortedByName(mapValues(parameters, formatParameterValue));

function nodeSelector({ hostname, id, labels }: NodeChoice): NodeSelector {
  if (hostname !== undefined) return { hostname };
  if (id !== undefined) return { id };
  if (labels === undefined) throw new Error('a node selector requires hostname, id or labels');
  return { labels: sortedByName(labels) };
}

/**
 * Returns the `delayed` field, which holds a delayed standby's settings. The field is omitted for a
 * server that streams without an apply delay.
 */
function delaySettings(
  server: PostgresCluster['spec']['servers'][number],
): Pick<ServerSpec, 'delayed'> {
  const { replication, hotStandby, applyDelay } = { ...DEFAULTS.servers, ...server };
  const applyDelayMs = valueOf(parseDuration(applyDelay));
  if (replication === 'streaming' && applyDelayMs === 0) return {};
  return { delayed: { replication, hotStandby, applyDelayMs } };
}

function valueOf(parsed: ParsedQuantity): number {
  if (parsed.kind === 'problem') throw new Error(parsed.message);
  return parsed.value;
}

const bootstrapOf = (bootstrap: {
  readonly restore?: RestoreSource;
  readonly import?: ImportSource;
  readonly replacesOriginal?: boolean;
}): NonNullable<Spec['bootstrap']> =>
  omitUndefined({
    replacesOriginal: bootstrap.replacesOriginal,
    restore: bootstrap.restore && buildBootstrapRestoreConfig(bootstrap.restore),
    import: bootstrap.import && { ...DEFAULTS.bootstrap.import, ...bootstrap.import },
  });
