/** Validation of `spec.roles` and `spec.databases` that the schema cannot express. */
import { type SpecDraft } from '../model/spec/draft';
import {
  createFieldError,
  createFieldWarning,
  quoteForMessage,
  type ValidationFinding,
} from '../model/spec/findings';
import { DEFAULTS } from '../model/spec/generated';
import { findLibcLocale, hasKnownLanguage } from './locales';

/**
 * Membership in these roles gives access to the server's files, and therefore to the cluster's
 * keys.
 */
const PRIVILEGED_ROLES: readonly string[] = [
  'pg_execute_server_program',
  'pg_read_server_files',
  'pg_write_server_files',
  'postgres',
];
const RESERVED_DATABASES: readonly string[] = ['postgres', 'template0', 'template1', 'replication'];
const RESERVED_ROLES: readonly string[] = ['postgres', 'public', 'none', 'user', 'current_user'];

export function checkRolesAndDatabases(spec: SpecDraft): ValidationFinding[] {
  const { roles = [], databases = [], postgres } = spec;
  const { owner = DEFAULTS.postgres.owner, database = DEFAULTS.postgres.database } = postgres ?? {};
  return [
    ...checkNames('spec.roles', roles, RESERVED_ROLES, owner),
    ...warnAboutPrivileges(spec),
    ...checkNames('spec.databases', databases, RESERVED_DATABASES),
    ...databases.flatMap((each, index) =>
      checkLocale(`spec.databases[${index}].locale`, each?.locale),
    ),
    ...databases.flatMap((each, index) => {
      const other = each?.name === database ? each.owner : undefined;
      if (other === undefined || other === owner) return [];
      const message = `the owner of database ${quoteForMessage(database)} is already set in \`spec.postgres.owner\``;
      return [createFieldError(`spec.databases[${index}].owner`, message, 'remove this field')];
    }),
    ...roles.flatMap((role, index) =>
      (role?.memberOf ?? []).flatMap((group, place) => {
        if (group === undefined || !(PRIVILEGED_ROLES.includes(group) || isInternalName(group))) {
          return [];
        }
        const message = `membership in the privileged role ${group} cannot be granted in a cluster file`;
        const hint = 'remove this entry; a superuser can grant the membership manually';
        return [createFieldError(`spec.roles[${index}].memberOf[${place}]`, message, hint)];
      }),
    ),
  ];
}

function checkLocale(at: string, locale = 'C'): ValidationFinding[] {
  if (findLibcLocale(locale) !== null) return [];
  const hint = 'use C.UTF-8, or a language and region such as en-US';
  if (!hasKnownLanguage(locale)) {
    const message = `ICU has no locale ${quoteForMessage(locale)}, so a new database gets a generic sort order`;
    return [createFieldWarning(at, message, hint)];
  }
  if (!/\.(?!utf-?8)/i.test(locale)) return [];
  return [createFieldWarning(at, 'a new database uses UTF-8 instead of this encoding', hint)];
}

/**
 * Returns the fields that give a client access to the server's files. Before PostgreSQL 16, a role
 * with CREATEROLE can make itself a member of `pg_execute_server_program`.
 */
export function listSuperuserFields({ roles = [], postgres }: SpecDraft): readonly string[] {
  const canEscalate = postgres?.version === 15;
  return [
    ...(postgres?.networkSuperuser === undefined ? [] : ['spec.postgres.networkSuperuser']),
    ...roles.flatMap((role, index) =>
      canEscalate && role?.attributes?.includes('createrole') === true
        ? [`spec.roles[${index}].attributes`]
        : [],
    ),
  ];
}

const warnAboutPrivileges = (spec: SpecDraft): ValidationFinding[] =>
  listSuperuserFields(spec).map((at) =>
    createFieldWarning(
      at,
      `${at.includes('roles') ? 'in PostgreSQL 15, a role with createrole' : 'a client that logs in as postgres'} can run programs on the server, read the cluster's keys and break replication`,
      'use a role with fewer privileges if the application allows it, and restrict the login with `postgres.hba`',
    ),
  );

/** `first` names the role that is created at bootstrap, which must not be declared again. */
function checkNames(
  path: string,
  items: readonly ({ readonly name?: string | undefined } | undefined)[],
  taken: readonly string[],
  first?: string,
): ValidationFinding[] {
  const seen = new Set<string>();
  return items.flatMap((item, index) => {
    const name = item?.name;
    if (name === undefined) return [];
    const at = `${path}[${index}].name`;
    const isDuplicate = seen.has(name);
    seen.add(name);
    if (isDuplicate) {
      return [
        createFieldError(
          at,
          `${quoteForMessage(name)} is declared more than once`,
          'remove the duplicate',
        ),
      ];
    }
    if (name === first) {
      const message = `role ${quoteForMessage(name)} is already declared in \`spec.postgres.owner\``;
      return [createFieldError(at, message, 'remove this entry')];
    }
    if (!taken.includes(name) && !isInternalName(name) && !name.startsWith('pg_')) return [];
    return [
      createFieldError(
        at,
        `the name ${quoteForMessage(name)} is reserved by PostgreSQL or pgswarm`,
        'use a different name',
      ),
    ];
  });
}

const isInternalName = (name: string): boolean => name.startsWith('pgswarm_');
