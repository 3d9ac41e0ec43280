/**
 * Generates the SQL that reconciles roles and databases with the spec. Objects and passwords that
 * users created manually are preserved. Anything that pgswarm granted to a role is revoked once it
 * is removed from the spec.
 */
import { type DatabaseSpec, type RoleSpec } from '../model/spec/spec';
import { findLibcLocale, isSameLocale } from './locales';

export interface ObservedRole {
  readonly name: string;
  readonly canLogin: boolean;
  readonly connectionLimit: number;
  readonly memberOf: readonly string[];
  /** The role's settings, each in the form `name=value`. */
  readonly settings: readonly string[];
  /** The REPLICATION attribute. Absent means false. */
  readonly canReplicate?: boolean;
  readonly canBypassRls?: boolean;
  readonly canCreateDatabases?: boolean;
  readonly canCreateRoles?: boolean;
  /** The settings that apply only in one database, by database name. */
  readonly databaseSettings?: Readonly<Record<string, readonly string[]>>;
}

export interface ObservedDatabase {
  readonly oid: number;
  readonly name: string;
  readonly owner: string;
  readonly connectionLimit: number;
  /** The ICU locale or the libc collation. */
  readonly locale: string;
  /** The database's settings that apply to all roles, each in the form `name=value`. */
  readonly settings: readonly string[];
}

export interface InstalledExtension {
  readonly name: string;
  readonly version: string;
}

/**
 * A custom setting that records, as JSON, what pgswarm has granted or set. It is stored on every
 * declared role and on databases with settings.
 */
const GRANTS_SETTING = 'pgswarm.given';
const ATTRIBUTES = ['replication', 'bypassrls', 'createdb', 'createrole'] as const;
type GrantedAttributes = Readonly<Partial<Record<(typeof ATTRIBUTES)[number], true>>>;
interface ManagedGrants extends GrantedAttributes {
  readonly memberOf: readonly string[];
  readonly settings: readonly string[];
}

/**
 * Returns the statements that create or update a role. Privileges are handled separately, so that
 * their statements can refer to any declared role. New roles have no password. If a user has set a
 * managed role to `NOLOGIN`, that setting is preserved.
 */
export function buildRoleStatements(
  role: RoleSpec,
  observed: ObservedRole | undefined,
): readonly string[] {
  const [name, limit] = [quoted(role.name), `connection limit ${role.connectionLimit}`];
  if (observed === undefined) return [`create role ${name} login ${limit}`];
  return [
    ...(!hasManagedGrants(observed) && !observed.canLogin ? [`alter role ${name} login`] : []),
    ...(observed.connectionLimit === role.connectionLimit ? [] : [`alter role ${name} ${limit}`]),
  ];
}

/** Whether a cluster file has declared the role, and pgswarm has not revoked its grants since. */
export const hasManagedGrants = ({ settings }: ObservedRole): boolean =>
  settings.some((setting) => setting.startsWith(`${GRANTS_SETTING}=`));

/** Returns the statements that revoke everything that pgswarm has granted to a role. */
export function buildRevocationStatements(observed: ObservedRole): readonly string[] {
  const { name, connectionLimit } = observed;
  const bare: RoleSpec = { name, connectionLimit, password: 'none', memberOf: [], settings: {} };
  return [
    ...buildRolePrivilegeStatements(bare, observed),
    buildResetRoleSettingStatement(name, GRANTS_SETTING),
  ];
}

/**
 * Returns the statements that reconcile a role's memberships, attributes and settings. They must
 * run in one transaction, because the last statement records the changes made by the others.
 */
export function buildRolePrivilegeStatements(
  role: RoleSpec,
  observed: ObservedRole | undefined,
): readonly string[] {
  const name = quoted(role.name);
  const present = parseObservedSettings(observed);
  const before = parseManagedGrants(present.get(GRANTS_SETTING));
  const groups = observed?.memberOf ?? [];
  const attributes = reconcileAttributes(role, observed, before);
  const wanted = byLowerCase(role.settings);
  // If a membership existed before it was added to the spec, a user granted it manually. Do not
  // record it as a managed grant, so that pgswarm never revokes it.
  const managedGrants: ManagedGrants = {
    memberOf: role.memberOf.filter(
      (group) => before.memberOf.includes(group) || !groups.includes(group),
    ),
    settings: [...wanted.keys()].toSorted(),
    ...attributes.managedGrants,
  };
  return [
    ...attributes.statements,
    ...before.memberOf
      .filter((group) => !role.memberOf.includes(group) && groups.includes(group))
      .map((group) => `revoke ${quoted(group)} from ${name}`),
    ...role.memberOf
      .filter((group) => !groups.includes(group))
      .map((group) => `grant ${quoted(group)} to ${name}`),
    ...settingStatements(`role ${name}`, wanted, present, managedGrants),
  ];
}

/**
 * Grants the declared attributes, and revokes those that pgswarm granted but that are no longer
 * declared. `access: replication` implies BYPASSRLS, because a subscription's initial copy would
 * otherwise omit rows hidden by row-level security.
 */
function reconcileAttributes(
  role: RoleSpec,
  observed: ObservedRole | undefined,
  before: ManagedGrants,
): { readonly statements: readonly string[]; readonly managedGrants: GrantedAttributes } {
  const { canReplicate, canBypassRls, canCreateDatabases, canCreateRoles } = observed ?? {};
  const present = {
    replication: canReplicate === true,
    bypassrls: canBypassRls === true,
    createdb: canCreateDatabases === true,
    createrole: canCreateRoles === true,
  };
  const wanted: readonly string[] = [
    ...(role.replication === true ? ['replication', 'bypassrls'] : []),
    ...(role.attributes ?? []),
  ];
  const alter = `alter role ${quoted(role.name)}`;
  const granted = ATTRIBUTES.filter(
    (each) => wanted.includes(each) && (before[each] === true || !present[each]),
  );
  return {
    statements: ATTRIBUTES.flatMap((each) => {
      if (wanted.includes(each)) return present[each] ? [] : [`${alter} ${each}`];
      return before[each] === true && present[each] ? [`${alter} no${each}`] : [];
    }),
    managedGrants: Object.fromEntries(granted.map((each) => [each, true])),
  };
}

/**
 * Returns the statements that reconcile the settings of `subject`, an SQL fragment such as `role
 * "shop"` or `database "shop"`. The maps are keyed by lowercase setting name, and `managedGrants`
 * is recorded in `GRANTS_SETTING`.
 */
function settingStatements(
  subject: string,
  wanted: ReadonlyMap<string, string>,
  present: ReadonlyMap<string, string>,
  managedGrants: ManagedGrants,
): readonly string[] {
  const grantsJson = JSON.stringify(managedGrants);
  return [
    ...parseManagedGrants(present.get(GRANTS_SETTING))
      .settings.filter((setting) => !wanted.has(setting) && present.has(setting))
      .map((setting) => `alter ${subject} reset ${parameter(setting)}`),
    ...[...wanted]
      .filter(([setting, value]) => !isSame(setting, value, present.get(setting)))
      .map(([setting, value]) => `alter ${subject} set ${assignment(setting, value)}`),
    ...(present.get(GRANTS_SETTING) === grantsJson
      ? []
      : [`alter ${subject} set ${GRANTS_SETTING} = ${quoteSqlLiteral(grantsJson)}`]),
  ];
}

/**
 * Parses `name=value` settings. Names are lowercased, because PostgreSQL reports some in mixed
 * case, such as `DateStyle`.
 */
const parseObservedSettings = (
  observed: { readonly settings: readonly string[] } | undefined,
): ReadonlyMap<string, string> => new Map((observed?.settings ?? []).map(splitSetting));

const byLowerCase = (settings: Readonly<Record<string, string>>): ReadonlyMap<string, string> =>
  new Map(Object.entries(settings).map(([setting, value]) => [setting.toLowerCase(), value]));

/**
 * Returns the statements that reconcile a database's settings. They must run in one transaction,
 * after the database has been created. `GRANTS_SETTING` is not set on a database that has never had
 * declared settings.
 */
export function buildDatabaseSettingStatements(
  { name, settings = {} }: DatabaseSpec,
  observed: ObservedDatabase | undefined,
): readonly string[] {
  const [wanted, present] = [byLowerCase(settings), parseObservedSettings(observed)];
  if (wanted.size === 0 && !present.has(GRANTS_SETTING)) return [];
  const managedGrants: ManagedGrants = { memberOf: [], settings: [...wanted.keys()].toSorted() };
  return settingStatements(`database ${quoted(name)}`, wanted, present, managedGrants);
}

export function buildDatabaseStatements(
  database: DatabaseSpec,
  observed: ObservedDatabase | undefined,
): readonly string[] {
  const [name, owner] = [quoted(database.name), quoted(database.owner)];
  const limit = `connection limit ${database.connectionLimit}`;
  if (observed === undefined) {
    return [`create database ${name} owner ${owner} ${limit}${localeClause(database.locale)}`];
  }
  return [
    ...(observed.owner === database.owner ? [] : [`alter database ${name} owner to ${owner}`]),
    ...(observed.connectionLimit === database.connectionLimit
      ? []
      : [`alter database ${name} ${limit}`]),
  ];
}

function localeClause(locale: string | undefined): string {
  if (locale === undefined) return '';
  const libc = findLibcLocale(locale);
  return libc !== null
    ? ` template template0 locale_provider libc locale ${quoteSqlLiteral(libc)}`
    : ` template template0 locale_provider icu icu_locale ${quoteSqlLiteral(locale)} locale 'C.UTF-8'`;
}

/**
 * Returns an error message if the database's locale differs from the spec, or null if it matches.
 * The locale of an existing database cannot be changed.
 */
export function describeLocaleMismatch(
  { name, locale }: DatabaseSpec,
  observed: ObservedDatabase | undefined,
): string | null {
  if (observed === undefined || locale === undefined || isSameLocale(locale, observed.locale)) {
    return null;
  }
  return `database ${name} has locale ${observed.locale} instead of ${locale}, and PostgreSQL cannot change the locale of an existing database. Dump and restore the data into a new database, or specify the existing locale in the cluster file`;
}

/**
 * Returns the statements that install or update the declared extensions, given those already
 * installed in the database.
 */
export const buildExtensionStatements = (
  { extensions }: DatabaseSpec,
  present: readonly InstalledExtension[],
): readonly string[] =>
  extensions.flatMap((extension) => {
    const [name = '', version] = extension.split('=');
    const observed = present.find((each) => each.name === name);
    if (observed === undefined) {
      const exactly = version === undefined ? '' : ` version ${quoteSqlLiteral(version)}`;
      return [`create extension ${quoted(name)}${exactly} cascade`];
    }
    if (version === undefined || version === observed.version) return [];
    return [`alter extension ${quoted(name)} update to ${quoteSqlLiteral(version)}`];
  });

/** Parses `GRANTS_SETTING` defensively, because a role can change its own settings. */
function parseManagedGrants(grantsJson: string | undefined): ManagedGrants {
  try {
    const grants = JSON.parse(grantsJson ?? '{}') as Record<keyof ManagedGrants, unknown>;
    return {
      memberOf: textsOf(grants.memberOf),
      settings: textsOf(grants.settings),
      ...Object.fromEntries(
        ATTRIBUTES.filter((each) => grants[each] === true).map((each) => [each, true]),
      ),
    };
  } catch {
    return { memberOf: [], settings: [] };
  }
}

const textsOf = (list: unknown): readonly string[] =>
  Array.isArray(list) ? list.filter((each) => typeof each === 'string') : [];

/**
 * Settings whose values are lists of names. PostgreSQL would treat one quoted string as a single
 * name (`GUC_LIST_QUOTE` in its source).
 */
const NAME_LISTS: readonly string[] = [
  'local_preload_libraries',
  'search_path',
  'session_preload_libraries',
  'temp_tablespaces',
];

const isSame = (setting: string, value: string, present: string | undefined): boolean =>
  present !== undefined &&
  (present === value ||
    (NAME_LISTS.includes(setting) &&
      parseIdentifierList(present).join('\0') === parseIdentifierList(value).join('\0')));

const assignment = (setting: string, value: string): string =>
  `${parameter(setting)} = ${NAME_LISTS.includes(setting) ? parseIdentifierList(value).map(quoteSqlLiteral).join(', ') || "''" : quoteSqlLiteral(value)}`;

const roleSubject = (role: string, database?: string): string =>
  `role ${quoted(role)}${database === undefined ? '' : ` in database ${quoted(database)}`}`;

export const buildRoleSettingStatement = (
  role: string,
  setting: string,
  value: string,
  database?: string,
): string => `alter ${roleSubject(role, database)} set ${assignment(setting, value)}`;

export const buildResetRoleSettingStatement = (
  role: string,
  setting: string,
  database?: string,
): string => `alter ${roleSubject(role, database)} reset ${parameter(setting)}`;

/** Splits an identifier list: `"$user", Public` yields `$user` and `public`. */
const parseIdentifierList = (list: string): readonly string[] =>
  [...list.matchAll(/"((?:[^"]|"")*)"|([^\s,"][^,"]*)/gu)].map(([, exact, plain = '']) =>
    exact === undefined ? plain.trim().toLowerCase() : exact.replaceAll('""', '"'),
  );

function splitSetting(setting: string): readonly [string, string] {
  const end = setting.indexOf('=');
  return [setting.slice(0, end).toLowerCase(), setting.slice(end + 1)];
}

const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;
export const quoteSqlIdentifier = quoted;
/**
 * Quotes a parameter name. Extension parameters have dotted names, so each part is quoted
 * separately.
 */
const parameter = (name: string): string => name.split('.').map(quoted).join('.');
export const quoteSqlLiteral = (value: string): string =>
  `${value.includes('\\') ? ' E' : ''}'${value.replaceAll('\\', '\\\\').replaceAll("'", "''")}'`;
export const renderSettingAssignment = assignment;
