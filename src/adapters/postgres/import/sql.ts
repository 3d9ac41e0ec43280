/**
 * Queries on an import's source, which must work on PostgreSQL 10 and later and without superuser
 * privileges. Columns that only some versions have are read through `to_jsonb`. The queries on a
 * database's contents take its `Exclusions` as their parameter.
 */

/** Every object that an import creates on the source has a name with this prefix. */
export const IMPORT_OBJECT_PREFIX = 'pgswarm_import_';

const excluded = (kind: 'schemas' | 'extensions'): string =>
  `(select json_array_elements_text($1::json -> '${kind}'))`;
const USER_SCHEMAS = `(select oid from pg_namespace where nspname !~ '^pg_' and nspname <> 'information_schema'
  and nspname::text not in ${excluded('schemas')})`;
const IS_IMPORTED_EXTENSION = `extname::text not in ${excluded('extensions')}`;
const EXTENSION_RELATIONS = `(select unnest(extconfig) from pg_extension where ${IS_IMPORTED_EXTENSION})`;
const USER_RELATIONS = `(select oid from pg_class where relnamespace in ${USER_SCHEMAS})`;

export const SERVER_SQL = `
select current_setting('server_version_num')::int as "versionNumber",
       split_part(current_setting('server_version'), ' ', 1) as version,
       version() ~ 'musl' as "usesMusl",
       pg_is_in_recovery() as "isStandby",
       current_setting('wal_level') as "walLevel",
       current_setting('synchronous_standby_names') as "synchronousStandbyNames",
       current_setting('max_replication_slots')::int
         - (select count(*) from pg_replication_slots where slot_name::text <> all ($1::text[])) as "freeSlots",
       session_user::text as "user",
       has_table_privilege('pg_authid', 'select') as "canReadPasswords"`;

export const buildRolesSql = (canReadPasswords: boolean): string => `
select rolname::text as name, rolsuper as "isSuperuser", rolinherit as inherits,
       rolcreaterole as "createsRoles", rolcreatedb as "createsDatabases", rolcanlogin as "canLogin",
       rolreplication as replicates, rolbypassrls as "bypassesRls", rolconnlimit as "connectionLimit",
       rolvaliduntil::text as "validUntil", shobj_description(oid, 'pg_authid') as comment,
       ${canReadPasswords ? 'rolpassword as verifier from pg_authid' : 'null::text as verifier from pg_roles'}
 order by 1`;

/** Since PostgreSQL 16, one membership can have a row for each grantor. */
export const MEMBERSHIPS_SQL = `
select pg_get_userbyid(roleid)::text as role, pg_get_userbyid(member)::text as member,
       bool_or(admin_option) as "isAdmin",
       bool_or((to_jsonb(m) ->> 'inherit_option')::bool) as inherits,
       bool_or((to_jsonb(m) ->> 'set_option')::bool) as "canSet"
  from pg_auth_members m group by 1, 2 order by 1, 2`;

export const SETTINGS_SQL = `
select (select rolname::text from pg_roles where oid = setrole) as role,
       (select datname::text from pg_database where oid = setdatabase) as database,
       split_part(setting, '=', 1) as name, substr(setting, strpos(setting, '=') + 1) as value
  from pg_db_role_setting, unnest(setconfig) as setting`;

/**
 * Runs with the `search_path` that the database's owner chose. `IN` and `IS DISTINCT FROM` would look
 * up their operator in that path.
 */
export const PARAMETERS_SQL = `
select name, pg_catalog.current_setting(name) as value from pg_catalog.pg_settings
 where source operator(pg_catalog.=) any (array['configuration file', 'command line'])
   and coalesce(setting operator(pg_catalog.<>) boot_val, coalesce(setting, boot_val) is not null)
 order by name`;

export const DATABASES_SQL = `
select datname::text as name, pg_get_userbyid(datdba)::text as owner,
       datallowconn and has_database_privilege(d.oid, 'connect') as "canConnect",
       pg_has_role(datdba, 'usage') as "isOwned", datistemplate as "isTemplate",
       pg_encoding_to_char(encoding)::text as encoding, datcollate::text as collate, datctype::text as ctype,
       coalesce(to_jsonb(d) ->> 'datlocprovider', 'c') as provider,
       coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale') as locale,
       to_jsonb(d) ->> 'daticurules' as "icuRules", datconnlimit as "connectionLimit",
       shobj_description(d.oid, 'pg_database') as comment,
       case when datacl is not null then (
         select coalesce(json_agg(json_build_object(
           'grantee', case when grantee <> 0 then pg_get_userbyid(grantee) end,
           'privilege', privilege_type, 'isGrantable', is_grantable)), '[]')
           from aclexplode(nullif(datacl, '{}'))) end as grants
  from pg_database d where datconnlimit <> -2 order by 1`;

const isNotInExtension = (catalog: string, oid: string): string =>
  `not exists (select from pg_depend where classid = '${catalog}'::regclass and objid = ${oid} and deptype = 'e')`;

export const EXCLUDED_OBJECTS_SQL = `
with schemas as (select oid, nspname from pg_namespace where nspname::text in ${excluded('schemas')}),
     extensions as (select oid, extname, extconfig from pg_extension
                     where not ${IS_IMPORTED_EXTENSION} or extnamespace in (select oid from schemas))
select (select coalesce(json_agg(nspname), '[]') from schemas) as schemas,
       (select coalesce(json_agg(extname), '[]') from extensions) as extensions,
       (select coalesce(json_agg(oid::regclass), '[]') from pg_class
         where oid in (select unnest(extconfig) from extensions)) as tables,
       (select coalesce(json_agg(evtname), '[]') from pg_event_trigger join pg_proc p on p.oid = evtfoid
         where pronamespace in (select oid from schemas) or p.oid in (
           select objid from pg_depend where classid = 'pg_proc'::regclass and deptype = 'e'
              and refobjid in (select oid from extensions))) as "eventTriggers"`;

export const CONTENTS_SQL = `
select pg_database_size(current_database()) as bytes,
       not exists (select from pg_class c where relnamespace in ${USER_SCHEMAS} and relkind <> 'i'
                      and relnamespace::regnamespace::text !~ '^${IMPORT_OBJECT_PREFIX}'
                      and ${isNotInExtension('pg_class', 'c.oid')})
         and not exists (select from pg_proc p where pronamespace in ${USER_SCHEMAS}
                            and ${isNotInExtension('pg_proc', 'p.oid')})
         and not exists ${EXTENSION_RELATIONS}
         and not exists (select from pg_largeobject_metadata) as "isEmpty",
       (select coalesce(json_agg(extname order by extname), '[]') from pg_extension
         where ${IS_IMPORTED_EXTENSION}) as extensions,
       (select count(*) from pg_largeobject_metadata) as "largeObjects",
       exists (select from pg_publication where puballtables) as "publishesAllTables",
       (select coalesce(json_agg(subname), '[]') from pg_subscription
         where subdbid = (select oid from pg_database where datname = current_database())) as subscriptions,
       exists (select from pg_class where reltablespace <> 0 and relnamespace in ${USER_SCHEMAS})
         as "usesTablespaces"`;

const listColumns = (condition: string): string => `coalesce((
  select string_agg(quote_ident(attname), ',' order by attname::text collate "C")
    from pg_attribute a where attrelid = c.oid and attnum > 0 and not attisdropped and ${condition}), '')`;
/** A newer version may compute a generated column differently, as for full-text search. */
const IS_NOT_GENERATED = "coalesce(to_jsonb(a) ->> 'attgenerated', '') = ''";

const IDENTITY_INDEX = `from pg_index i where indrelid = c.oid and indisvalid and indimmediate
  and (relreplident = 'd' and indisprimary or relreplident = 'i' and indisreplident)`;

/**
 * Whether a column of table `c` has no equality operator. Domains, arrays and composite types use
 * the operators of their parts.
 */
const LACKS_EQUALITY = `exists (
  with recursive part (type) as (
    select atttypid from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped
    union
    select inside.type from part join pg_type t on t.oid = part.type, lateral (
      select typbasetype where typtype = 'd'
      union all select typelem where typcategory = 'A' and typtype = 'b'
      union all select atttypid from pg_attribute where attrelid = typrelid and attnum > 0 and not attisdropped
    ) inside (type))
  select from part join pg_type t on t.oid = part.type
   where typtype = 'b' and typcategory <> 'A' and not exists (
     select from pg_opclass join pg_am on pg_am.oid = opcmethod
      where opcdefault and amname in ('btree', 'hash') and (opcintype = t.oid or opcintype in (
        select casttarget from pg_cast where castsource = t.oid and castmethod = 'b' and castcontext = 'i'))))`;

const HAS_REPLICA_IDENTITY = `(relreplident = 'f' or exists (select ${IDENTITY_INDEX}))`;

const hasGeneratedColumn = (condition: string): string =>
  `exists (select from pg_attribute a where attrelid = c.oid and attnum > 0 and not attisdropped
              and to_jsonb(a) ->> 'attgenerated' <> '' and ${condition})`;

/** Prefers the smallest index that meets the requirements of `REPLICA IDENTITY USING INDEX`. */
const POSSIBLE_IDENTITY = `coalesce(
  (select format('using index %I', x.relname) from pg_index i join pg_class x on x.oid = indexrelid
    where indrelid = c.oid and indisunique and indisvalid and indimmediate and indexprs is null and indpred is null
      and not exists (select from pg_attribute where attrelid = c.oid and attnum = any (indkey) and not attnotnull)
      and not ${hasGeneratedColumn('attnum = any (indkey)')}
    order by indnatts, x.relname limit 1),
  case when not ${LACKS_EQUALITY} and not ${hasGeneratedColumn('true')} then 'full' end)`;

/** Dependencies on built-in objects are not recorded. */
const dependentsOf = (catalog: string, referenced: string): string =>
  `(select objid from pg_depend d where classid = '${catalog}'::regclass and ${referenced})`;
const CODE = "refclassid in ('pg_proc'::regclass, 'pg_operator'::regclass, 'pg_type'::regclass)";
const USER_CODE = `refclassid in ('pg_proc'::regclass, 'pg_operator'::regclass) and not exists (
  select from pg_depend e where e.classid = d.refclassid and e.objid = d.refobjid and e.deptype = 'e')`;

const HAS_INDEX_FUNCTIONS = `c.oid in (
  select indrelid from pg_index where indexrelid in ${dependentsOf('pg_class', CODE)}
  union select stxrelid from pg_statistic_ext where oid in ${dependentsOf('pg_statistic_ext', CODE)})`;

/** Whether table `c` contains a domain with a matching constraint, even inside a different type. */
const usesDomainConstraint = (condition: string): string => `c.reltype in (
    with recursive checked (type) as (
      select contypid from pg_constraint where contypid <> 0 and ${condition}
      union
      select around.type from checked, lateral (
        select oid from pg_type where checked.type in (typbasetype, typelem)
        union all select reltype from pg_class r join pg_attribute on attrelid = r.oid
                   where atttypid = checked.type and reltype <> 0
      ) around (type))
    select type from checked)`;

/** Before PostgreSQL 15, a generated column's dependencies are recorded for its table. */
const CALLS_USER_FUNCTIONS = `(c.oid in (
    ${dependentsOf('pg_class', USER_CODE)}
    union select indrelid from pg_index where indexrelid in ${dependentsOf('pg_class', USER_CODE)}
    union select conrelid from pg_constraint where oid in ${dependentsOf('pg_constraint', USER_CODE)}
    union select adrelid from pg_attrdef f join pg_attribute a on (attrelid, attnum) = (adrelid, adnum)
           where f.oid in ${dependentsOf('pg_attrdef', USER_CODE)} and not (${IS_NOT_GENERATED}))
  or ${usesDomainConstraint(`oid in ${dependentsOf('pg_constraint', USER_CODE)}`)})`;

/** Lists the tables whose rows are copied, largest first. Partitions are listed individually. */
export const TABLES_SQL = `
select format('%I.%I', nspname, relname) as name, ${listColumns(IS_NOT_GENERATED)} as columns,
       case when ${HAS_REPLICA_IDENTITY} then relpages::int8 * current_setting('block_size')::int
            else coalesce(pg_table_size(c.oid), 0) end as bytes,
       relrowsecurity and relforcerowsecurity as "forcesRowSecurity",
       c.relowner in (select relowner from pg_class where relkind = 'm') as "hasOwnerWithViews",
       has_schema_privilege(n.oid, 'usage') and has_table_privilege(c.oid, 'select')
         and not row_security_active(c.oid) as "isReadable",
       pg_has_role(relowner, 'usage') as "isOwned", relpersistence = 'u' as "isUnlogged",
       coalesce((to_jsonb(c) ->> 'relhasoids')::bool, false) as "hasOids",
       ${HAS_REPLICA_IDENTITY} as "hasReplicaIdentity",
       case when not ${HAS_REPLICA_IDENTITY} then ${POSSIBLE_IDENTITY} end as "possibleIdentity",
       ${HAS_INDEX_FUNCTIONS} as "hasIndexFunctions", ${CALLS_USER_FUNCTIONS} as "callsUserFunctions",
       ${usesDomainConstraint('not convalidated')} as "hasUnvalidatedDomain",
       case when relreplident = 'f'
             and not exists (select from pg_index where indrelid = c.oid and indisprimary and indimmediate)
            then ${LACKS_EQUALITY} else false end as "hasIncomparableIdentity",
       ${hasGeneratedColumn(`(relreplident = 'f' or exists (select ${IDENTITY_INDEX} and attnum = any (indkey)))`)}
         as "hasGeneratedIdentity"
  from pg_class c join pg_namespace n on n.oid = relnamespace
 where relkind = 'r' and n.oid in ${USER_SCHEMAS} and nspname !~ '^${IMPORT_OBJECT_PREFIX}'
   and ${isNotInExtension('pg_class', 'c.oid')}
 order by relpages desc, 1`;

/** Lists the tables in which extensions keep user data. pg_cron's log changes all the time. */
export const EXTENSION_TABLES_SQL = `
select c.oid::regclass::text as name, ${listColumns('true')} as columns from pg_class c
 where relkind = 'r' and c.oid in ${EXTENSION_RELATIONS}
   and c.oid::regclass::text <> 'cron.job_run_details' order by 1`;

export const SEQUENCES_SQL = `
select c.oid::regclass::text as name from pg_class c where relkind = 'S' and relnamespace in ${USER_SCHEMAS}
   and (${isNotInExtension('pg_class', 'c.oid')} or c.oid in ${EXTENSION_RELATIONS})`;

export const PUBLISHED_TABLES_SQL = `
select format('%I.%I', schemaname, tablename) as name from pg_publication_tables where pubname = $1`;

export const FILE_NUMBERS_SQL = `
select format('%I.%I', nspname, relname) as name, relfilenode::text as file
  from pg_class join pg_namespace n on n.oid = relnamespace where relkind = 'r'`;

/** A view is refreshed as its owner, to whom policies may apply. */
export const buildRefreshSql = (view: string): string =>
  `set local row_security = on; refresh materialized view ${view}`;

/** A restore creates materialized views in dependency order, so their OIDs have that order too. */
export const MATERIALIZED_VIEWS_SQL = `
select oid::regclass::text as name, relispopulated as "isPopulated" from pg_class where relkind = 'm' order by oid`;

const inUserSchema = (catalog: string, column: string): string =>
  `select c::text from ${catalog} c where ${column} in ${USER_SCHEMAS}`;
const onUserRelation = (catalog: string, column: string, row = 'c'): string =>
  `select ${row}::text from ${catalog} c where ${column} in ${USER_RELATIONS}`;
const all = (...catalogs: readonly string[]): string =>
  catalogs.map((catalog) => `select c::text from ${catalog} c`).join(' union all ');

/**
 * Queries for everything that logical replication does not carry. They omit temporary objects and
 * the columns that maintenance commands change. PostgreSQL 10 does not replicate TRUNCATE, so there
 * a new file number counts as a change.
 */
const DEFINITIONS: Readonly<Record<string, string>> = {
  schemas: `select (nspname, nspowner, nspacl)::text from pg_namespace where oid in ${USER_SCHEMAS}`,
  'tables, views or indexes': `
    select (case when relkind <> 'i' then oid end, relnamespace, relname, relowner, relkind, relpersistence,
            relreplident, relrowsecurity, relforcerowsecurity, relacl, reloptions, relpartbound,
            case when relkind = 'r' and current_setting('server_version_num')::int < 110000 then relfilenode end)::text
      from pg_class where relnamespace in ${USER_SCHEMAS}
    union all ${onUserRelation('pg_index', 'indrelid', '(indrelid, indisunique, indisreplident, indkey, indclass, indoption, indexprs, indpred)')}
    union all ${onUserRelation('pg_rewrite', 'ev_class')}
    union all ${onUserRelation('pg_inherits', 'inhrelid', '(inhrelid::regclass, inhparent)')}`,
  columns: `
    select (attrelid, attnum, attname, atttypid, atttypmod, attnotnull, attidentity, attcollation, attacl)::text
      from pg_attribute where attnum > 0
       and attrelid in (select oid from pg_class where relkind <> 'i' and relnamespace in ${USER_SCHEMAS})
    union all ${onUserRelation('pg_attrdef', 'adrelid')}`,
  constraints: `
    select (conname, conrelid, contypid, contype, condeferrable, condeferred, convalidated, confrelid,
            confupdtype, confdeltype, conkey, confkey, conbin)::text
      from pg_constraint where connamespace in ${USER_SCHEMAS}`,
  sequences: onUserRelation('pg_sequence', 'seqrelid'),
  'triggers or policies': `${onUserRelation('pg_trigger', 'not tgisinternal and tgrelid')} union all ${onUserRelation('pg_policy', 'polrelid')} union all ${all('pg_event_trigger')}`,
  functions: inUserSchema('pg_proc', 'pronamespace'),
  types: `${inUserSchema('pg_type', 'typnamespace')} union all ${all('pg_enum', 'pg_cast')}`,
  extensions: `${all('pg_extension')} where ${IS_IMPORTED_EXTENSION}`,
  'other objects': [
    inUserSchema('pg_operator', 'oprnamespace'),
    inUserSchema('pg_opclass', 'opcnamespace'),
    inUserSchema('pg_collation', 'collnamespace'),
    inUserSchema('pg_ts_dict', 'dictnamespace'),
    inUserSchema('pg_ts_config', 'cfgnamespace'),
    'select (stxname, stxrelid, stxkeys)::text from pg_statistic_ext',
    'select (classoid, objsubid, description)::text from pg_description where objoid >= 16384',
    all('pg_default_acl', 'pg_ts_config_map', 'pg_publication', 'pg_publication_rel'),
    all('pg_foreign_server', 'pg_foreign_table', 'pg_user_mappings'),
  ].join(' union all '),
  'roles or their settings': `
    select (rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication,
            rolbypassrls, rolconnlimit, rolvaliduntil)::text from pg_roles where rolname !~ '^pgswarm_'
    union all select (roleid, member, admin_option)::text from pg_auth_members
     where pg_get_userbyid(member) !~ '^pgswarm_'
    union all select c::text from pg_db_role_setting c where pg_get_userbyid(setrole) !~ '^pgswarm_'
       and setdatabase in (0, (select oid from pg_database where datname = current_database()))
    union all select (datdba, datconnlimit, datacl)::text from pg_database where datname = current_database()`,
};

/** An aggregate over a text expression that does not depend on the order of the rows. */
export const buildChecksumSql = (text: string): string =>
  `coalesce(pg_catalog.sum(('x' operator(pg_catalog.||) pg_catalog.left(pg_catalog.md5(${text}), 15))::bit(60)::bigint), 0)::pg_catalog.text`;

/** Returns one row with a checksum for each kind of definition. */
export const FINGERPRINT_SQL = `select ${Object.entries(DEFINITIONS)
  .map(
    ([name, rows]) => `(select ${buildChecksumSql('line')} from (${rows}) r (line)) as "${name}"`,
  )
  .join(', ')}`;
