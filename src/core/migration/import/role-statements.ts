/**
 * Builds the statements that recreate the source's roles. Unless the spec allows superusers, no
 * imported role can become one.
 */
import { quoteSqlIdentifier, quoteSqlLiteral } from '../../databases/declared';
import {
  type ImportTarget,
  type InspectedSource,
  type SourceMembership,
  type SourceRole,
} from './source';

const isBuiltInRole = (name: string): boolean => name === 'postgres' || name.startsWith('pg_');

/** pgswarm's own roles are created without any privilege, because grants can refer to them. */
export const isImportedRole = (name: string): boolean =>
  !isBuiltInRole(name) && !name.startsWith('pgswarm_');

export const isScramVerifier = (verifier: string): boolean => verifier.startsWith('SCRAM-SHA-256$');

const SUPERUSER_EQUIVALENT: readonly string[] = [
  'postgres',
  'pg_execute_server_program',
  'pg_read_server_files',
  'pg_write_server_files',
];

export function buildImportedRoleStatements(
  { roles, memberships }: Pick<InspectedSource, 'roles' | 'memberships'>,
  target: ImportTarget,
): readonly string[] {
  return [
    ...roles.filter(({ name }) => !isBuiltInRole(name)).flatMap((role) => create(role, target)),
    ...memberships
      .filter(({ role, member }) => isImportedRole(member) && !role.startsWith('pgswarm_'))
      .filter(({ role }) => target.allowsSuperusers || !SUPERUSER_EQUIVALENT.includes(role))
      .map(grant),
  ];
}

function create(role: SourceRole, { allowsSuperusers, majorVersion }: ImportTarget): string[] {
  const name = quoteSqlIdentifier(role.name);
  if (!isImportedRole(role.name)) return [`create role ${name}`];
  const attributes = Object.entries({
    superuser: role.isSuperuser && allowsSuperusers,
    inherit: role.inherits,
    // Before PostgreSQL 16, CREATEROLE is enough to obtain superuser access.
    createrole: role.createsRoles && (allowsSuperusers || majorVersion >= 16),
    createdb: role.createsDatabases,
    login: role.canLogin,
    replication: role.replicates,
    bypassrls: role.bypassesRls,
  }).map(([attribute, isSet]) => (isSet ? attribute : `no${attribute}`));
  const until = role.validUntil === null ? '' : ` valid until ${quoteSqlLiteral(role.validUntil)}`;
  return [
    `create role ${name} ${attributes.join(' ')} connection limit ${role.connectionLimit}${until}`,
    ...(role.comment === null
      ? []
      : [`comment on role ${name} is ${quoteSqlLiteral(role.comment)}`]),
  ];
}

function grant({ role, member, isAdmin, inherits, canSet }: SourceMembership): string {
  const options = [
    ...(isAdmin ? ['admin option'] : []),
    ...(inherits === null ? [] : [`inherit ${inherits}`]),
    ...(canSet === null ? [] : [`set ${canSet}`]),
  ];
  const clause = options.length === 0 ? '' : ` with ${options.join(', ')}`;
  return `grant ${quoteSqlIdentifier(role)} to ${quoteSqlIdentifier(member)}${clause}`;
}

/**
 * Builds the statements that copy the passwords. `login` is the role in the source's URI, whose
 * password is known even if the source stores it as MD5 or does not reveal it.
 */
export function buildImportedPasswordStatements(
  roles: readonly SourceRole[],
  login: { readonly name: string; readonly verifier: string } | null,
  keepsMd5: boolean,
): readonly string[] {
  return roles.flatMap(({ name, verifier: stored }) => {
    const md5 = keepsMd5 ? stored : null;
    const known = name === login?.name ? login.verifier : md5;
    const verifier = stored !== null && isScramVerifier(stored) ? stored : known;
    return verifier === null || !isImportedRole(name)
      ? []
      : [`alter role ${quoteSqlIdentifier(name)} password ${quoteSqlLiteral(verifier)}`];
  });
}
