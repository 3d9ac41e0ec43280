/** Describes consequences of a spec change that are not evident from the planned steps. */
import { listSpecDifferences } from '../../model/spec/compare';
import { serverVolumeSources } from '../../model/spec/volumes';
import { type ServerSpec, type Spec } from '../../model/spec/spec';
import { changedVolumeKinds } from '../../model/storage-location';
import { isSameLocale } from '../../databases/locales';
import { isOffSiteLocationLeft } from '../../backups/off-site/spec';
import { type OffSiteRetentionSpec } from '../../model/types/off-site';
import {
  describeRetentionRules,
  RETENTION_DELAY_TEXT,
} from '../../backups/retention/active-policy';
import { effectiveOffSiteRetention } from '../../backups/retention/off-site';
import { TIERS } from '../../backups/retention/tiers';
import { publishesEndpointPorts, publishesServerPorts } from '../../model/spec/published-ports';

export function listSpecChangeImpacts(before: Spec, after: Spec): readonly string[] {
  return [
    ...retentionTightened('every archive', before.backup.retention, after.backup.retention),
    ...offSiteChanged(before, after),
    ...protectionReduced(before, after),
    ...storageChanged(before, after),
    ...portsChanged(before, after),
    ...namesReplaced(before, after),
    ...databasesChanged(before, after),
    ...rolesRemoved(before, after),
    ...lockCapacityHalved(before, after),
    ...before.servers.flatMap((server) => serverChanged(server, after)),
    ...before.servers.flatMap((server) => locationChanged(server, after)),
  ];
}

function retentionTightened(
  place: string,
  before: OffSiteRetentionSpec,
  after: OffSiteRetentionSpec,
): readonly string[] {
  const isTighter = (from: number | null, to: number | null): boolean =>
    to === null ? from !== null : from !== null && to < from;
  const isFirst =
    describeRetentionRules(before) === 'everything' &&
    describeRetentionRules(after) !== 'everything';
  const isLess =
    describeRetentionRules(after) !== 'everything' &&
    (['keep', 'maxAgeMs', ...TIERS] as const).some((rule) =>
      isTighter(before[rule] ?? null, after[rule] ?? null),
    );
  if (!isFirst && !isLess) return [];
  const text = `backups and WAL outside the new retention policy will be deleted from ${place} after ${RETENTION_DELAY_TEXT}, unless you revert this change (retained: ${describeRetentionRules(before)} → ${describeRetentionRules(after)})`;
  return [text];
}

function offSiteChanged(before: Spec, after: Spec): readonly string[] {
  if (before.archive.remote?.retention === undefined) return [];
  return isOffSiteLocationLeft(before.archive.remote, after.archive.remote)
    ? [
        'backups that only the current off-site store has will stay there, and this cluster will no longer list, restore, expire or re-encrypt them, so keep their encryption key',
      ]
    : retentionTightened(
        'the off-site store',
        effectiveOffSiteRetention(before),
        effectiveOffSiteRetention(after),
      );
}

function protectionReduced(before: Spec, after: Spec): readonly string[] {
  const isRequired = ({ replication }: Spec): boolean =>
    replication.synchronous?.durability === 'required';
  const becomesAsynchronous =
    before.replication.isAsynchronous !== true && after.replication.isAsynchronous === true;
  const hasAutomaticFailover = ({ failover }: Spec): boolean => failover.mode === 'automatic';
  return [
    ...(becomesAsynchronous ? ['after this change, a failover may lose acknowledged commits'] : []),
    ...(isRequired(before) && !isRequired(after) && !becomesAsynchronous
      ? ['after this change, commits have only one copy while no standby is available']
      : []),
    ...(hasAutomaticFailover(before) && !hasAutomaticFailover(after)
      ? [`after this change, no standby will be promoted automatically if ${after.primary} fails`]
      : []),
  ];
}

/** pgswarm identifies objects by name, so it never renames one. */
function namesReplaced(before: Spec, after: Spec): readonly string[] {
  const effects = {
    database:
      'The data stays in the old database, and the new one starts empty unless it exists. To rename a database, run ALTER DATABASE … RENAME TO before you apply the file',
    role: 'The old role keeps its objects, and the new one has its own password. To transfer the objects, run REASSIGN OWNED in each database',
    publication: 'The old publication is dropped, which stops its subscribers',
    subscription:
      'The old subscription is dropped, and the new one needs empty tables to copy all rows again',
  };
  const compare = (
    kind: keyof typeof effects,
    select: (spec: Spec) => readonly { readonly name: string }[] | undefined,
  ): readonly string[] => {
    const namesOf = (spec: Spec): readonly string[] => (select(spec) ?? []).map(({ name }) => name);
    const only = (one: Spec, other: Spec): string =>
      namesOf(one)
        .filter((name) => !namesOf(other).includes(name))
        .join(', ');
    const [from, to] = [only(before, after), only(after, before)];
    return from === '' || to === ''
      ? []
      : [`${kind} ${from} is not renamed to ${to}. ${effects[kind]}`];
  };
  // The initial database can also be listed in `databases`.
  return [
    ...new Set([
      ...compare('database', ({ postgres }) => [{ name: postgres.database }]),
      ...compare('database', ({ databases }) => databases),
      ...compare('role', ({ postgres }) => [{ name: postgres.owner }]),
      ...compare('role', ({ roles }) => roles),
      ...compare('publication', ({ publications }) => publications),
      ...compare('subscription', ({ subscriptions }) => subscriptions),
    ]),
  ];
}

function databasesChanged(before: Spec, after: Spec): readonly string[] {
  const namesOf = (extensions: readonly string[] = []): readonly string[] =>
    extensions.map((each) => each.replace(/=.*/, ''));
  return (before.databases ?? []).flatMap(({ name, locale, extensions }) => {
    const next = after.databases?.find((each) => each.name === name);
    const removed = namesOf(extensions).filter((each) => !namesOf(next?.extensions).includes(each));
    const to = next?.locale;
    return [
      ...removed.map(
        (each) =>
          `extension ${each} stays installed in database ${name}, but stops working if its library is no longer preloaded. To remove it with its data, run DROP EXTENSION "${each}" before you apply the file`,
      ),
      ...(to === undefined || (locale !== undefined && isSameLocale(to, locale))
        ? []
        : [
            `the locale of an existing database cannot change, so the cluster will be degraded unless ${name} already has the locale ${to}. To change it, declare a new database, and load a dump into it`,
          ]),
    ];
  });
}

function rolesRemoved(before: Spec, after: Spec): readonly string[] {
  const isRemoved = (role: string): boolean =>
    role !== after.postgres.owner && after.roles?.some(({ name }) => name === role) !== true;
  const describe = (role: string): string =>
    role === 'postgres'
      ? 'role postgres will no longer be able to log in over the network, and those sessions will end'
      : `role ${role} will no longer be able to log in, and its sessions will end. It loses the privileges from the file, and keeps its objects`;
  const { owner } = before.postgres;
  return [
    ...(before.roles ?? []).flatMap(({ name }) => (isRemoved(name) ? [describe(name)] : [])),
    ...(isRemoved(owner)
      ? [
          `the former owner ${owner} can still log in. When it is no longer used, run: ALTER ROLE "${owner}" NOLOGIN`,
        ]
      : []),
  ];
}

/** PostgreSQL 19 needs twice the value for the same number of locks. */
function lockCapacityHalved({ postgres: from }: Spec, { postgres: to }: Spec): readonly string[] {
  const name = 'max_locks_per_transaction';
  const needed = 2 * Number(from.parameters[name]);
  const isHalved = from.version < 19 && to.version >= 19 && Number(to.parameters[name]) < needed;
  const text = `PostgreSQL 19 holds half as many locks with the same ${name}; set it to ${needed} to keep the capacity`;
  return isHalved ? [text] : [];
}

function portsChanged(before: Spec, after: Spec): readonly string[] {
  const published = (spec: Spec): readonly string[] => [
    ...(publishesServerPorts(spec) ? ["the servers' ports"] : []),
    ...[spec.endpoint?.port, spec.endpoint?.readOnlyPort].flatMap((port) =>
      port != null && publishesEndpointPorts(spec) ? `the endpoint's port ${port}` : [],
    ),
  ];
  const only = (one: Spec, other: Spec, effect: string): readonly string[] => {
    const ports = published(one).filter((each) => !published(other).includes(each));
    return ports.length === 0 ? [] : [`${ports.join(' and ')} ${effect}`];
  };
  return [
    ...only(before, after, 'will close, which disconnects clients outside the Swarm'),
    ...only(after, before, 'will be published on every interface of the nodes'),
    ...(before.endpoint !== undefined && after.endpoint === undefined
      ? ['the endpoint will be removed, which disconnects its clients']
      : []),
  ];
}

function storageChanged(before: Spec, after: Spec): readonly string[] {
  const isChanged = listSpecDifferences(before, after).some(({ path }) =>
    path.startsWith('spec.sharedStorage.'),
  );
  if (!isChanged) return [];
  return [
    'pgswarm does not move data on shared storage, so the new location must already contain the data. Note that Docker does not update the options of an existing volume',
  ];
}

function locationChanged(
  { name, storage }: ServerSpec,
  { cluster, servers }: Spec,
): readonly string[] {
  const now = servers.find((each) => each.name === name);
  if (now === undefined || changedVolumeKinds(storage, now.storage).length === 0) return [];
  return [
    `existing files on ${name} are not moved automatically. To move the server while it is a standby, run: pgswarm reclone ${cluster} ${name}`,
  ];
}

function serverChanged(server: ServerSpec, after: Spec): readonly string[] {
  const { servers } = after;
  const { name } = server;
  const volumes = serverVolumeSources({ ...after, servers: [server] }, name).join(' and ');
  const now = servers.find((each) => each.name === name);
  if (now === undefined) {
    return [`the volumes for ${name} will remain on its node until you remove them: ${volumes}`];
  }
  if (JSON.stringify(now.node) === JSON.stringify(server.node)) return [];
  return [
    `${name} keeps running where its data is. To move it while it is a standby, run: pgswarm reclone ${after.cluster} ${name}. Its volumes will remain on the old node`,
  ];
}
