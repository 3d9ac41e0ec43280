/** Lists the differences between two specs, using the field names of the cluster file. */
import { listSpecDifferences, type SpecDifference } from '../../core/spec/compare';
import { describeParameterEffect } from '../../core/spec/parameter-changes';
import { formatDuration, formatSize } from '../../core/spec/quantities';
import { describeBootstrapRestore } from '../../core/restore/bootstrap';
import {
  type ResourceQuantities,
  type DelayedStandbySpec,
  type NodeSelector,
  type RoleSpec,
  type Spec,
} from '../../core/spec/spec';
import { DEFAULT_DISK_TIMEOUT_MS } from '../../core/servers/disk-health';

export interface SpecChange extends SpecDifference {
  /** How the change takes effect. Set only for PostgreSQL parameters. */
  readonly effect?: string;
}

/** Returns the changes in the field order of the new spec, followed by removed fields. */
export function listSpecChanges(before: Spec, after: Spec): readonly SpecChange[] {
  const old = new Map(flattenSpec(before));
  const fields = new Map(flattenSpec(after));
  const formatted = [...new Set([...fields.keys(), ...old.keys()])]
    .map((path) => ({ path, from: old.get(path) ?? null, to: fields.get(path) ?? null }))
    .filter(({ from, to }) => from !== to)
    .map((change) => withEffect(change, before, after));
  // List every changed section of the spec, even if its old and new values look identical after
  // formatting.
  const shown = new Set(formatted.map(sectionOf));
  const others = listSpecDifferences(before, after).filter((each) => !shown.has(sectionOf(each)));
  return [...formatted, ...others];
}

const sectionOf = ({ path }: SpecDifference): string | undefined => path.split('.')[1];

const PARAMETER = 'spec.postgres.parameters.';

function withEffect(change: SpecChange, before: Spec, after: Spec): SpecChange {
  if (!change.path.startsWith(PARAMETER)) return change;
  const name = change.path.slice(PARAMETER.length);
  const effect = describeParameterEffect(name, before.postgres, after.postgres);
  return { ...change, effect };
}

type Field = readonly [path: string, value: string];

function flattenSpec(spec: Spec): Field[] {
  const { postgres, switchover } = spec;
  return [
    ['spec.primary', spec.primary],
    ...spec.servers.flatMap(({ name, node, port, late, upstream, storage }): Field[] => [
      [`spec.servers.${name}.node`, selectorText(node)],
      [`spec.servers.${name}.port`, String(port)],
      ...(late === undefined ? [] : delayedStandbyFields(`spec.servers.${name}`, late)),
      ...(upstream === undefined ? [] : [[`spec.servers.${name}.upstream`, upstream] as const]),
      ...flattenFields(`spec.servers.${name}.storage`, storage ?? {}),
    ]),
    ...bootstrapFields(spec),
    ['spec.image', spec.image ?? "the operator's image"],
    ...flattenFields('spec.network', spec.network),
    ['spec.postgres.version', String(postgres.version)],
    ...Object.entries(postgres.parameters).map(([name, value]): Field => [
      `spec.postgres.parameters.${name}`,
      value,
    ]),
    ['spec.postgres.hba', postgres.hba.join(' | ')],
    ['spec.postgres.database', postgres.database],
    ['spec.postgres.owner', postgres.owner],
    ['spec.switchover.maxLag', formatSize(switchover.lagBytesMax)],
    ['spec.switchover.timeout', formatDuration(switchover.timeoutMs)],
    ...synchronousFields(spec.replication),
    ['spec.update.primary', spec.update.primary],
    ...windowFields(spec.update),
    ...failoverFields(spec.failover),
    ...endpointFields(spec),
    ...declaredFields(spec),
    ...logicalFields(spec),
    ...flattenFields('spec.tls', spec.tls ?? {}),
    ['spec.archive.compression', spec.archive.compression],
    ['spec.archive.timeout', formatDuration(spec.archive.timeoutMs)],
    ...offSiteFields(spec.archive),
    ...flattenFields('spec.sharedStorage', spec.sharedStorage ?? {}),
    ...backupFields(spec.backup),
    ...containerFields(spec),
    ['spec.deletionPolicy', spec.deletionPolicy ?? 'retain'],
  ];
}

const declaredFields = ({ roles = [], databases = [] }: Spec): Field[] => [
  ...roles.flatMap(roleFields),
  ...databases.flatMap(({ name, extensions, settings = {}, ...fields }) => [
    ...flattenFields(`spec.databases.${name}`, {
      ...fields,
      extensions: extensions.join(', ') || null,
    }),
    ...flattenFields(`spec.databases.${name}.settings`, settings),
  ]),
];

function roleFields({ name, settings, memberOf, attributes = [], ...fields }: RoleSpec): Field[] {
  if (name === 'postgres') {
    return [['spec.postgres.networkSuperuser.passwordSecret', fields.passwordSecret ?? '']];
  }
  const lists = {
    memberOf: memberOf.join(', ') || null,
    attributes: attributes.join(', ') || null,
  };
  return [
    ...flattenFields(`spec.roles.${name}`, { ...fields, ...lists }),
    ...flattenFields(`spec.roles.${name}.settings`, settings),
  ];
}

const logicalFields = ({ publications = [], subscriptions = [] }: Spec): Field[] => [
  ...publications.flatMap(({ name, database, tables, schemas, publish }) =>
    flattenFields(`spec.publications.${name}`, {
      database,
      tables: tables.join(', ') || null,
      schemas: schemas.join(', ') || null,
      publish: publish.join(', '),
    }),
  ),
  ...subscriptions.flatMap(({ name, database, publications: of, from }) => [
    ...flattenFields(`spec.subscriptions.${name}`, { database, publications: of.join(', ') }),
    ...flattenFields(`spec.subscriptions.${name}.from`, { ...from, hosts: from.hosts.join(', ') }),
  ]),
];

function endpointFields({ endpoint }: Spec): Field[] {
  if (endpoint === undefined) return [];
  const { clientsMax, nodes, drainTimeoutMs, networks = [], ...fields } = endpoint;
  return [
    ...(nodes === undefined
      ? []
      : [['spec.endpoint.nodes', nodes.map(selectorText).join(', ')] as const]),
    ...flattenFields('spec.endpoint', {
      ...fields,
      maxClients: clientsMax,
      drainTimeout: drainTimeoutMs === undefined ? null : formatDuration(drainTimeoutMs),
    }),
    ...networks.flatMap(({ name, aliases, readOnlyAliases }) =>
      flattenFields(`spec.endpoint.networks.${name}`, {
        aliases: aliases.join(', ') || 'none',
        readOnlyAliases: readOnlyAliases.join(', ') || null,
      }),
    ),
  ];
}

function offSiteFields({ remote }: Spec['archive']): Field[] {
  if (remote === undefined) return [];
  const { bytesPerSecondMax: rate, retention, ...rest } = remote;
  const { maxAgeMs = null, ...counts } = retention ?? {};
  const maxAge = maxAgeMs === null ? null : formatDuration(maxAgeMs);
  const maxRate = rate === undefined ? {} : { maxRate: formatSize(rate) };
  return flattenFields('spec.archive.remote', {
    ...rest,
    ...maxRate,
    retention: { ...counts, maxAge },
  });
}

function containerFields({ resources, ulimits, logging, stopGracePeriodMs }: Spec): Field[] {
  const amounts = (at: string, { cpus, memoryBytes }: ResourceQuantities): Field[] => [
    ...(cpus === 0 ? [] : [[`${at}.cpus`, String(cpus)] as const]),
    ...(memoryBytes === 0 ? [] : [[`${at}.memory`, formatSize(memoryBytes)] as const]),
  ];
  return [
    ...(resources === undefined
      ? []
      : [
          ...amounts('spec.resources.limits', resources.limits),
          ...amounts('spec.resources.reservations', resources.reservations),
        ]),
    ...(stopGracePeriodMs === undefined
      ? []
      : [['spec.stopGracePeriod', formatDuration(stopGracePeriodMs)] as const]),
    ...flattenFields('spec.ulimits', ulimits ?? {}),
    ...(logging === undefined ? [] : [['spec.logging.driver', logging.driver] as const]),
    ...flattenFields('spec.logging.options', logging?.options ?? {}),
  ];
}

function backupFields({ retention, schedules, drill }: Spec['backup']): Field[] {
  const { keep, maxAgeMs } = retention;
  const at = 'spec.backup';
  return [
    ...(keep === null ? [] : [[`${at}.retention.keep`, String(keep)] as const]),
    ...(maxAgeMs === null ? [] : [[`${at}.retention.maxAge`, formatDuration(maxAgeMs)] as const]),
    ...schedules.flatMap(({ name, ...fields }) => flattenFields(`${at}.schedules.${name}`, fields)),
    ...flattenFields(`${at}.drill`, drill ?? {}),
  ];
}

function windowFields({ window }: Spec['update']): Field[] {
  if (window === undefined) return [];
  const { schedule, timeZone, forMs } = window;
  return flattenFields('spec.update.window', {
    schedule,
    timeZone,
    duration: formatDuration(forMs),
  });
}

/** Flattens an object recursively into path and value pairs, omitting null values. */
const flattenFields = (at: string, fields: object): Field[] =>
  Object.entries(fields as Record<string, string | boolean | object | null>).flatMap(
    ([field, value]): Field[] => {
      if (value === null) return [];
      const path = `${at}.${field}`;
      return typeof value === 'object' ? flattenFields(path, value) : [[path, String(value)]];
    },
  );

const delayedStandbyFields = (at: string, late: DelayedStandbySpec): Field[] => [
  [`${at}.replication`, late.replication],
  [`${at}.hotStandby`, String(late.hotStandby)],
  [`${at}.applyDelay`, formatDuration(late.applyDelayMs)],
];

function bootstrapFields({ bootstrap }: Spec): Field[] {
  const { restore, import: source } = bootstrap ?? {};
  if (restore !== undefined) {
    return [
      ['spec.bootstrap.restore', describeBootstrapRestore(restore)],
      ...flattenFields('spec.bootstrap.restore', {
        upload: restore.upload ?? null,
        lostAt: restore.lostAt ?? null,
      }),
    ];
  }
  return source === undefined ? [] : flattenFields('spec.bootstrap.import', source);
}

function synchronousFields({ synchronous }: Spec['replication']): Field[] {
  if (synchronous === null) return [];
  const at = 'spec.replication.synchronous';
  return [
    [`${at}.mode`, synchronous.mode],
    [`${at}.number`, String(synchronous.number)],
    [`${at}.durability`, synchronous.durability],
  ];
}

function failoverFields(failover: Spec['failover']): Field[] {
  const at = 'spec.failover';
  return [
    [`${at}.mode`, failover.mode],
    [`${at}.ttl`, formatDuration(failover.ttlMs)],
    [`${at}.maxLag`, formatSize(failover.lagBytesMax)],
    [`${at}.delay`, formatDuration(failover.delayMs)],
    [`${at}.diskTimeout`, formatDuration(failover.diskTimeoutMs ?? DEFAULT_DISK_TIMEOUT_MS)],
    ...Object.entries(failover.priorities).map(([name, priority]): Field => [
      `${at}.priorities.${name}`,
      String(priority),
    ]),
    [`${at}.failback`, failover.failback],
    [`${at}.failbackAfter`, formatDuration(failover.failbackAfterMs)],
  ];
}

function selectorText(node: NodeSelector): string {
  if ('hostname' in node) return node.hostname;
  if ('id' in node) return `id ${node.id}`;
  return Object.entries(node.labels)
    .map(([name, value]) => `${name}=${value}`)
    .join(', ');
}
