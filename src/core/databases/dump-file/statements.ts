/**
 * Classifies the statements of a dump that affect more than the database they run in. The patterns
 * match what pg_dump and pg_dumpall write.
 */

export type DumpStatement =
  | { readonly kind: 'other' }
  /** `because` is null if the omission is not worth mentioning. */
  | { readonly kind: 'omitted'; readonly because: string | null }
  /** Sets an owner or a privilege. */
  | { readonly kind: 'ownership' }
  | {
      readonly kind: 'database';
      readonly name: string;
      readonly isCreation: boolean;
      readonly isOwnership: boolean;
      /** The text before and after the name. */
      readonly around: readonly [string, string];
    }
  | {
      readonly kind: 'role';
      readonly name: string;
      readonly isCreation: boolean;
      /** The role that a GRANT makes `name` a member of. */
      readonly group?: string;
    };

const NAME = String.raw`("(?:[^"]|"")+"|[\w$\x80-\xff]+)`;
const pattern = (source: string): RegExp =>
  new RegExp(`^${source.replaceAll(' ', String.raw`\s+`).replaceAll('NAME', () => NAME)}`, 'i');

const OMITTED: readonly (readonly [RegExp, string | null])[] = [
  [pattern(String.raw`drop (database|role|user(?! mapping)|tablespace)\s`), null],
  [pattern(String.raw`update pg_catalog\.pg_database\s`), null],
  [pattern(String.raw`set (transaction_timeout|default_tablespace)\s`), null],
  [
    pattern(String.raw`(create|alter|comment on|(grant|revoke) [\w,\s]+? on) tablespace\s`),
    'Tablespaces',
  ],
  [pattern(String.raw`(create|alter|drop|comment on) subscription\s`), 'Subscriptions'],
];
const DATABASE = pattern(
  String.raw`((?:create|alter|comment on|(?:grant|revoke) [\w,\s]+? on|alter role NAME in|security label for NAME on) database )NAME`,
);
const ROLE = pattern(String.raw`(create|alter|comment on) (?:role|user(?! mapping)) NAME`);
const MEMBERSHIP = pattern('grant NAME to NAME');
const OWNERSHIP = pattern(
  String.raw`((grant|revoke|alter default privileges|(re)?set session authorization)\b|alter [^]* owner to NAME;$)`,
);

export const unquoteIdentifier = (name: string): string =>
  name.startsWith('"')
    ? name.slice(1, -1).replaceAll('""', '"')
    : name.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());

export function classifyStatement(text: string): DumpStatement {
  if (/^(insert|copy)\s/i.test(text)) return { kind: 'other' };
  const omitted = OMITTED.find(([each]) => each.test(text));
  if (omitted !== undefined) return { kind: 'omitted', because: omitted[1] };
  const database = DATABASE.exec(text);
  if (database !== null) {
    return {
      kind: 'database',
      name: unquoteIdentifier(database[4] ?? ''),
      isCreation: /^create/i.test(text),
      isOwnership: OWNERSHIP.test(text),
      around: [database[1] ?? '', text.slice(database[0].length)],
    };
  }
  const [, group, member] = MEMBERSHIP.exec(text) ?? [];
  if (group !== undefined && member !== undefined) {
    const [name, isCreation] = [unquoteIdentifier(member), false];
    return { kind: 'role', name, isCreation, group: unquoteIdentifier(group) };
  }
  const role = ROLE.exec(text)?.[2];
  if (role !== undefined) {
    return { kind: 'role', name: unquoteIdentifier(role), isCreation: /^create/i.test(text) };
  }
  return { kind: OWNERSHIP.test(text) ? 'ownership' : 'other' };
}

const CREATE_PUBLIC_SCHEMA = pattern(String.raw`create schema ("public"|public);$`);
/** Only a superuser could then create tables in that schema. */
const PUBLIC_SCHEMA_TO_SUPERUSER = pattern(
  String.raw`alter schema "?public"? owner to "?postgres"?;$`,
);
/** The arguments of this extension's functions differ between major versions. */
const STATISTICS_FUNCTION_PRIVILEGE = pattern(
  String.raw`((?:grant|revoke) \w+ on function NAME\."?pg_stat_statements\w*"?)\([^)]*\)`,
);
const CREATE_CRON = pattern(String.raw`create extension (if not exists )?"?pg_cron"?[\s;]`);

/** Rewrites the statements that would fail, or lock the application out, in a new database. */
export function adaptStatement(text: string): string {
  if (CREATE_PUBLIC_SCHEMA.test(text)) return 'create schema if not exists public;';
  if (PUBLIC_SCHEMA_TO_SUPERUSER.test(text)) return '';
  // A materialized view is refreshed as its owner, to whom policies may apply.
  if (text === 'SET row_security = off;') return 'SET row_security = on;';
  return text.replace(STATISTICS_FUNCTION_PRIVILEGE, '$1');
}

export const createsCronExtension = (text: string): boolean => CREATE_CRON.test(text);

const POLICY_ROLES = pattern(
  String.raw`create policy NAME on NAME(?:\.NAME)?(?: as \w+)?(?: for \w+)? to ((?:NAME\s*,\s*)*NAME)`,
);

/** Returns the roles that a policy applies to, or none for any other statement. */
export const listPolicyRoles = (text: string): readonly string[] =>
  (POLICY_ROLES.exec(text)?.[4]?.match(new RegExp(NAME, 'g')) ?? [])
    .filter((name) => !/^(public|current_role|(current|session)_user)$/i.test(name))
    .map(unquoteIdentifier);

const DATA = pattern(
  String.raw`(copy\s|insert into\s|select (pg_catalog\.setval|\* from pg_catalog\.pg_restore_\w+)\(|alter table [^]* disable trigger all;$)`,
);

/** Whether the statement fills a table, a sequence or statistics. */
export const isData = (text: string): boolean => DATA.test(text);

/** Whether a script that begins with this text creates a table before it names a database. */
export function fillsInitialDatabase(head: string): boolean {
  const first = /^\s*(\\c|create\s+(database|table)\s)/im.exec(head);
  return first?.[2]?.toLowerCase() === 'table';
}

export const isSessionSetup = (text: string): boolean => SESSION_SETUP.test(text);

const SESSION_SETUP = pattern(String.raw`(set\s|select pg_catalog\.set_config\()`);
/** A new database has this schema, and a dump that drops it also creates it. */
const DROP_PUBLIC_SCHEMA = pattern(String.raw`drop schema (if exists )?"?public"?[\s;]`);
/** pg_dump replaces a view with a dummy to break a dependency loop before dropping it. */
const CLEANUP = pattern(
  String.raw`(drop\s|alter (foreign )?(table|domain|publication) [^]* drop (constraint|default|table)|create or replace view [^]* as select null::|select pg_catalog\.lo_unlink\()`,
);

/**
 * Classifies a statement at the start of a dump. `pg_dump --clean` first drops all objects, which
 * would fail in a new database.
 */
export function classifyLeadingStatement(text: string): 'setup' | 'cleanup' | 'contents' {
  if (SESSION_SETUP.test(text) || DROP_PUBLIC_SCHEMA.test(text)) return 'setup';
  return CLEANUP.test(text) ? 'cleanup' : 'contents';
}

/** The two forms that `appendPsqlMetaConnect` in PostgreSQL's `string_utils.c` writes. */
const CONNECT = new RegExp(
  String.raw`^\\connect (?:${NAME}|-reuse-previous=on "dbname='((?:[^'\\]|\\.)*)'")$`,
);

/** Returns the database of a `\connect` that pg_dump wrote, or null for any other command. */
export function parseConnectCommand(command: string): string | null {
  const [, name, value] = CONNECT.exec(command) ?? [];
  if (name !== undefined) return unquoteIdentifier(name);
  return value?.replaceAll('""', '"').replaceAll(/\\(.)/g, '$1') ?? null;
}

/** Adapts a statement about a new role to a cluster in which the original grantor may be missing. */
export function adaptRoleStatement(text: string, allowsSuperusers: boolean): string | null {
  if (/^grant\s/i.test(text)) {
    const isPrivileged = /^grant\s+(postgres|pg_\w+_server_\w+)\s/i.test(text);
    return isPrivileged && !allowsSuperusers ? null : text.replace(/ GRANTED BY .*;$/, ';');
  }
  return allowsSuperusers
    ? text
    : text.replace(/^(ALTER ROLE .* WITH) SUPERUSER /, '$1 NOSUPERUSER ');
}
