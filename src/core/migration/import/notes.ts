/** Describes what an import copies, and what it changes or leaves out. */
import { MANAGED_PARAMETER_NAMES } from '../../databases/settings';
import { checkParameters } from '../../databases/parameters';
import { formatMegabytes } from '../../base/quantities';
import { listExclusions } from './exclusions';
import { canFollow, listIdentityChanges, listSome } from './obstacles';
import { isImportedRole, isScramVerifier } from './role-statements';
import { type ImportTarget, type InspectedSource, type SourceRole } from './source';
import { type ImportSpec } from '../../model/types/import';

const MAX_WAL_BYTES = 1024 ** 3;

/**
 * Estimates the space needed on the data volume: the data, the WAL, and the compressed dump of one
 * database at a time.
 */
export function estimateImportBytes({ databases }: InspectedSource): number {
  const sizes = databases.map(({ bytes }) => bytes);
  const total = sizes.reduce((sum, bytes) => sum + bytes, 0);
  return total + Math.max(0, ...sizes) / 2 + Math.min(total, MAX_WAL_BYTES);
}

/** Parameters that depend on the source's host, or that belong to its replication setup. */
const HOST_PARAMETER =
  /^(ssl|log_|lc_|syslog|archive_|recovery_|primary_|unix_|hot_standby|wal_(level|keep)|max_(wal_senders|replication_slots|slot_wal|stack)|synchronous_standby|dynamic_shared|(rds|cloudsql|azure|pgswarm)\.)|_(file|directory)$/;

const note = (names: readonly string[], describe: (list: string) => string): readonly string[] =>
  names.length === 0 ? [] : [describe(listSome(names))];

/** The names include the database if there are several. */
const listTables = (databases: InspectedSource['databases']) =>
  databases.flatMap(({ name, tables }) =>
    databases.length === 1
      ? tables
      : tables.map((each) => ({ ...each, name: `${each.name} (${name})` })),
  );

export function buildImportNotes(
  source: InspectedSource,
  target: ImportTarget,
  spec: ImportSpec,
): readonly string[] {
  const { follow, locale } = spec;
  const { server, databases } = source;
  const total = databases.reduce((sum, { bytes }) => sum + bytes, 0);
  const names = listSome(databases.map(({ name }) => name));
  return [
    `The source runs PostgreSQL ${server.version}. The imported databases (${names}) have ${formatMegabytes(total)}, and the copy needs about ${formatMegabytes(estimateImportBytes(source))} on the primary's data volume.`,
    ...(follow ? describeLateCopies(source, target, spec) : []),
    ...describeExclusions(source, spec),
    ...describeRoles(source, target),
    ...note(
      listTables(databases)
        .filter((each) => each.isUnlogged)
        .map(({ name }) => name),
      (list) =>
        `Unlogged tables are copied, but every crash, switchover or failover empties them: ${list}.`,
    ),
    ...(server.usesMusl && locale === undefined
      ? ['The source uses musl (Alpine), so its libc locales become C to keep the sort order.']
      : []),
    ...note(
      databases.flatMap(({ subscriptions }) => subscriptions),
      (list) => `Subscriptions are not imported: ${list}.`,
    ),
    ...note(
      databases.filter(({ usesTablespaces }) => usesTablespaces).map(({ name }) => name),
      (list) => `Tablespaces are not imported, so all tables of ${list} are on the data volume.`,
    ),
    ...describeParameters(source, target),
  ];
}

function describeExclusions({ databases }: InspectedSource, spec: ImportSpec): readonly string[] {
  const found = (kind: 'schemas' | 'extensions' | 'eventTriggers'): readonly string[] => [
    ...new Set(databases.flatMap(({ excluded }) => excluded[kind])),
  ];
  const unknown = (['schemas', 'extensions'] as const).flatMap((kind) =>
    listExclusions(spec)[kind].filter((name) => !found(kind).includes(name)),
  );
  return [
    ...note(found('schemas'), (list) => `These schemas are left out: ${list}.`),
    ...note(found('extensions'), (list) => `These extensions are left out: ${list}.`),
    ...note(found('eventTriggers'), (list) => `These event triggers are left out: ${list}.`),
    ...note(unknown, (list) => `These exclusions match nothing on the source: ${list}.`),
  ];
}

function describeLateCopies(
  { server, databases }: InspectedSource,
  { majorVersion }: ImportTarget,
  { changeReplicaIdentity }: ImportSpec,
): readonly string[] {
  const versions = { source: server.versionNumber, target: majorVersion };
  const unfollowed = listTables(databases).filter((table) => !canFollow(table, versions));
  const changeable = unfollowed.filter((each) => listIdentityChanges([each], versions).length > 0);
  const tables = unfollowed.filter(
    (table) => changeReplicaIdentity !== true || !changeable.includes(table),
  );
  const size = formatMegabytes(tables.reduce((sum, { bytes }) => sum + bytes, 0));
  return [
    ...note(
      tables.map(({ name }) => name),
      (list) =>
        `These tables (about ${size}) cannot be followed, so the cutover compares and copies them while the source is closed: ${list}.`,
    ),
    ...note(
      changeable.map(({ name }) => name),
      (list) =>
        changeReplicaIdentity === true
          ? `The replica identity of ${list} is changed on the source until the import ends.`
          : `To follow ${list} and shorten the cutover, import again with bootstrap.import.changeReplicaIdentity.`,
    ),
    ...note(
      databases.filter(({ largeObjects }) => largeObjects > 0).map(({ name }) => name),
      (list) =>
        `The cutover compares and copies the large objects of ${list} while the source is closed.`,
    ),
  ];
}

function describeRoles(
  { server, roles, databases }: InspectedSource,
  { allowsSuperusers, allowsMd5Passwords }: ImportTarget,
): readonly string[] {
  const named = (matches: (role: SourceRole) => boolean): readonly string[] =>
    roles.filter((role) => isImportedRole(role.name) && matches(role)).map(({ name }) => name);
  const lacksPassword = ({ name, canLogin, verifier }: SourceRole): boolean =>
    canLogin &&
    name !== server.user &&
    (verifier === null
      ? !server.canReadPasswords
      : !isScramVerifier(verifier) && !allowsMd5Passwords);
  const cause = server.canReadPasswords
    ? 'they use MD5 and postgres.allowMd5Passwords is not set'
    : `${server.user} cannot read them`;
  return [
    ...note(
      named(lacksPassword),
      (list) =>
        `The passwords of ${list} are not imported, because ${cause}. Set them with roles[].passwordSecret or ALTER ROLE.`,
    ),
    ...note(
      named(({ isSuperuser }) => isSuperuser && !allowsSuperusers),
      (list) =>
        `SUPERUSER is removed from ${list}, because postgres.networkSuperuser is not set. These roles keep their objects.`,
    ),
    ...note(
      named(({ isSuperuser }) => isSuperuser && !allowsSuperusers).length === 0
        ? []
        : databases
            .flatMap(({ tables }) => tables.filter((each) => each.forcesRowSecurity))
            .map(({ name }) => name),
      (list) => `Without SUPERUSER, a role sees only the rows that the policies of ${list} allow.`,
    ),
    ...(server.user === 'postgres' && !allowsSuperusers
      ? ['Applications cannot log in as postgres unless you set postgres.networkSuperuser.']
      : []),
  ];
}

function describeParameters(source: InspectedSource, target: ImportTarget): readonly string[] {
  const entries = source.parameters
    .map(({ name, value }) => ({ name: name.toLowerCase(), value }))
    .filter(({ name }) => !HOST_PARAMETER.test(name) && !MANAGED_PARAMETER_NAMES.includes(name))
    .filter(({ name, value }) => checkParameters('', { [name]: value }, 1).length === 0)
    .filter(({ name }) => !Object.hasOwn(target.parameters, name))
    .map(({ name, value }) => `${name}: ${JSON.stringify(value)}`);
  return entries.length === 0
    ? []
    : [`Consider adding the source's settings to postgres.parameters: { ${entries.join(', ')} }`];
}

/** `tables` are those that the source's user could read only as a superuser. */
export const describeUnreadableTables = (
  user: string,
  tables: readonly string[],
): readonly string[] =>
  note(
    tables,
    (list) =>
      `Without SUPERUSER, ${user} cannot read ${list}. Grant the privileges in pgswarm psql --superuser.`,
  );
