/** Validation of `spec.roles` and `spec.databases` that the schema cannot express. */
import { type SpecDraft } from '../spec/draft';
import { errorAt, quoted, type Finding } from '../spec/findings';
import { DEFAULTS } from '../spec/generated';

/**
 * Membership in these roles gives access to the server's files, and therefore to the cluster's
 * keys.
 */
const POWERFUL: readonly string[] = [
  'pg_execute_server_program',
  'pg_read_server_files',
  'pg_write_server_files',
  'postgres',
];
const TAKEN_DATABASES: readonly string[] = ['postgres', 'template0', 'template1', 'replication'];
const TAKEN_ROLES: readonly string[] = ['postgres', 'public', 'none', 'user', 'current_user'];

export function checkDeclared({ roles = [], databases = [], postgres }: SpecDraft): Finding[] {
  const { owner = DEFAULTS.postgres.owner, database = DEFAULTS.postgres.database } = postgres ?? {};
  return [
    ...checkNames('spec.roles', roles, { taken: TAKEN_ROLES, first: owner }),
    ...checkNames('spec.databases', databases, { taken: TAKEN_DATABASES }),
    ...databases.flatMap((each, index) => {
      const other = each?.name === database ? each.owner : undefined;
      if (other === undefined || other === owner) return [];
      const message = `the owner of ${quoted(database)} is declared by \`spec.postgres.owner\``;
      return [errorAt(`spec.databases[${index}].owner`, message, 'remove it here')];
    }),
    ...roles.flatMap((role, index) =>
      (role?.memberOf ?? []).flatMap((group, place) => {
        if (group === undefined || !(POWERFUL.includes(group) || isOurs(group))) return [];
        const message = `${group} may do more in the servers than a role of the spec`;
        const hint = 'remove it; a superuser can grant it by hand';
        return [errorAt(`spec.roles[${index}].memberOf[${place}]`, message, hint)];
      }),
    ),
  ];
}

interface Names {
  readonly taken: readonly string[];
  /** A name created at bootstrap, which must not be declared again in the list. */
  readonly first?: string;
}

function checkNames(
  path: string,
  items: readonly ({ readonly name?: string | undefined } | undefined)[],
  { taken, first }: Names,
): Finding[] {
  const seen = new Set<string>();
  return items.flatMap((item, index) => {
    const name = item?.name;
    if (name === undefined) return [];
    const at = `${path}[${index}].name`;
    const isTwin = seen.has(name);
    seen.add(name);
    if (isTwin) return [errorAt(at, `${quoted(name)} is there already`, 'remove one of them')];
    if (name === first) {
      const message = `${quoted(name)} is declared by \`spec.postgres.owner\``;
      return [errorAt(at, message, 'remove it here')];
    }
    if (!taken.includes(name) && !isOurs(name) && !name.startsWith('pg_')) return [];
    return [errorAt(at, `${quoted(name)} belongs to PostgreSQL or pgswarm`, 'use another name')];
  });
}

const isOurs = (name: string): boolean => name.startsWith('pgswarm_');
