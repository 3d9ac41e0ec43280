/** SQL for the dumps whose rows are meant for a database that is in use. */
import { quoteSqlLiteral } from '../databases/declared';

/** Any session can read the values that these settings produce. */
export const ROW_DUMP_SETTINGS = {
  client_encoding: 'UTF8',
  DateStyle: 'ISO',
  IntervalStyle: 'postgres',
  extra_float_digits: '3',
  search_path: 'pg_catalog',
};

const fromSequences = (oids: readonly string[] | null): string => `
  from pg_sequence join pg_class c on c.oid = seqrelid
 where relpersistence <> 't' and ${oids === null ? 'c.oid >= 16384' : `c.oid = any('{${oids.join()}}')`}`;

/** `oids` are those of the dump's relations, or null for the whole database. */
export const buildSequenceNamesSql = (oids: readonly string[] | null): string =>
  `select coalesce(json_agg(seqrelid::regclass::text), '[]') ${fromSequences(oids)}`;

/**
 * Returns a query for the statements that replace pg_dump's own calls of `setval`. Those would move a
 * sequence backward, and the application would then generate keys that it has already used.
 */
export const buildSequenceAdvancesSql = (oids: readonly string[] | null): string => `
select format('SELECT pg_catalog.setval(%1$L, %2$s) FROM %1$s WHERE last_value %3$s %2$s;', seqrelid::regclass,
              pg_sequence_last_value(seqrelid), case when seqincrement > 0 then '<=' else '>=' end)
  ${fromSequences(oids)}
   and case when relpersistence = 'p' or not pg_is_in_recovery() then pg_sequence_last_value(seqrelid) is not null end`;

/**
 * Returns a psql script that prints a dump of a table under a different name in its schema. The new
 * table has the same columns and owner, but no constraints, defaults or indexes. The lock precedes
 * the snapshot, so that a concurrent TRUNCATE or rewrite cannot hide the rows.
 */
export const buildTableCopyScript = (oid: string, into: string): string => String.raw`
select oid::regclass as source, format('%s.%I', relnamespace::regnamespace, ${quoteSqlLiteral(into)}) as target,
       relowner::regrole as owner from pg_class where oid = ${oid} \gset
begin;
lock table :source in access share mode;
select format(E'SET client_encoding = UTF8;\nCREATE TABLE %1$s (%2$s);\nALTER TABLE %1$s OWNER TO %3$s;\nCOPY %1$s FROM stdin;',
              :'target', string_agg(format('%I %s', attname, format_type(atttypid, atttypmod)), ', ' order by attnum), :'owner')
  from pg_attribute where attrelid = :'source'::regclass and attnum > 0 and not attisdropped;
copy (table :source) to stdout;
select E'\\.';
`;
