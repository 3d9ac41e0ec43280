/**
 * Generates SQL statements and the contents expected afterward. The result is deterministic for a
 * given seed.
 */
import { type Random } from '../../sim/kernel/random';
import { EMPTY, type Contents, type DatabaseContents, type TableContents } from './contents';
import { FEED } from './model';

export interface Statement {
  readonly database: string;
  readonly text: string;
}

export interface Write {
  readonly statements: readonly Statement[];
  readonly after: Contents;
}

/**
 * Generates a write, or null if no suitable object exists. `fresh` is an unused number for new
 * names.
 */
export type Author = (contents: Contents, random: Random, fresh: number) => Write | null;

const ROWS_MAX = 120;
/** The columns of every test table. `pad` is a checksum that reveals corruption. */
export const COLUMNS = 'n int primary key, v text not null, pad text not null';

export const WRITES = {
  table: (contents, random, fresh) => {
    const database = random.pick(Object.keys(contents));
    const name = `t${fresh}`;
    const isUnlogged = random.chance(0.1);
    const tablespace = random.pick([null, ...tablespacesIn(contents)]);
    const table = { ...{ rows: {}, tablespace, indexes: [`${name}_pkey`] }, isUnlogged };
    const { text, rows } = newRows(table, name, random, fresh);
    const where = tablespace === null ? '' : ` tablespace ${tablespace}`;
    const create = `create ${isUnlogged ? 'unlogged ' : ''}table ${name} (${COLUMNS})${where}`;
    return write(contents, database, [create, text], { tables: { [name]: { ...table, rows } } });
  },
  insert: (contents, random, fresh) =>
    onTable(contents, random, ({ database, name, table }) => {
      const { text, rows } = newRows(table, name, random, fresh);
      return write(contents, database, [text], { tables: { [name]: { ...table, rows } } });
    }),
  update: (contents, random, fresh) =>
    onTable(contents, random, ({ database, name, table }) => {
      const part = random.integer(2, 5);
      const value = `u${fresh}`;
      const rows = Object.fromEntries(
        Object.entries(table.rows).map(([n, v]) => [n, Number(n) % part === 0 ? value : v]),
      );
      const text = `update ${name} set v = '${value}', pad = ${pad(`'${value}'`)} where n % ${part} = 0`;
      return write(contents, database, [text], { tables: { [name]: { ...table, rows } } });
    }),
  delete: (contents, random) =>
    onTable(contents, random, ({ database, name, table }) => {
      const part = random.integer(1, 4);
      const rows = Object.fromEntries(
        Object.entries(table.rows).filter(([n]) => Number(n) % part !== 0),
      );
      const isAll = part === 1 && random.chance(0.5);
      const text = isAll ? `truncate ${name}` : `delete from ${name} where n % ${part} = 0`;
      return write(contents, database, [text], { tables: { [name]: { ...table, rows } } });
    }),
  index: (contents, random, fresh) =>
    onTable(contents, random, ({ database, name, table }) => {
      const index = `${name}_i${fresh}`;
      const how = random.chance(0.3) ? 'concurrently ' : '';
      const text = `create index ${how}${index} on ${name} (v, n)`;
      const indexes = [...table.indexes, index].toSorted();
      return write(contents, database, [text], { tables: { [name]: { ...table, indexes } } });
    }),
  vacuum: (contents, random) =>
    onTable(contents, random, ({ database, name }) =>
      write(contents, database, [`vacuum (${random.pick(['full', 'freeze', 'analyze'])}) ${name}`]),
    ),
  move: (contents, random) =>
    onTable(contents, random, ({ database, name, table }) => {
      const tablespace = random.pick([null, ...tablespacesIn(contents)]);
      const text = `alter table ${name} set tablespace ${tablespace ?? 'pg_default'}`;
      return write(contents, database, [text], { tables: { [name]: { ...table, tablespace } } });
    }),
  'drop-table': (contents, random) =>
    onTable(contents, random, ({ database, name }) => {
      const { [name]: _, ...tables } = contents[database]!.tables;
      return {
        statements: [{ database, text: `drop table ${name}` }],
        after: { ...contents, [database]: { ...contents[database]!, tables } },
      };
    }),
  sequence: (contents, random, fresh) => {
    const database = random.pick(Object.keys(contents));
    const known = Object.entries(contents[database]!.sequences);
    if (known.length === 0 || random.chance(0.3)) {
      const create = `create sequence s${fresh}`;
      const set = `select setval('s${fresh}', ${fresh})`;
      return write(contents, database, [create, set], { sequences: { [`s${fresh}`]: fresh } });
    }
    const [name, last] = random.pick(known);
    const next = last + random.integer(1, 100);
    return write(contents, database, [`select setval('${name}', ${next})`], {
      sequences: { [name]: next },
    });
  },
  'large-object': (contents, random, fresh) => {
    const database = random.pick(Object.keys(contents));
    const number = 100_000 + fresh;
    const text = `object ${fresh} `.repeat(random.integer(1, 400));
    const create = `select lo_from_bytea(${number}, convert_to('${text}', 'UTF8'))`;
    return write(contents, database, [create], { largeObjects: { [number]: text } });
  },
  database: (contents, random, fresh) => {
    const name = `d${fresh}`;
    const strategy = random.pick(['wal_log', 'file_copy']);
    const table: TableContents = {
      ...{ rows: {}, tablespace: null, indexes: ['t_pkey'], isUnlogged: false },
    };
    const { text, rows } = newRows(table, 't', random, fresh);
    return {
      statements: [
        { database: 'postgres', text: `create database ${name} strategy ${strategy}` },
        { database: name, text: `create table t (${COLUMNS})` },
        { database: name, text },
      ],
      after: { ...contents, [name]: { ...EMPTY, tables: { t: { ...table, rows } } } },
    };
  },
  'drop-database': (contents, random) => {
    const own = Object.keys(contents).filter((name) => /^d\d/.test(name));
    if (own.length === 0) return null;
    const name = random.pick(own);
    const { [name]: _, ...after } = contents;
    const text = `drop database ${name} with (force)`;
    return { statements: [{ database: 'postgres', text }], after };
  },
} as const satisfies Readonly<Record<string, Author>>;

/** Logs an unlogged table, or the reverse. It is not among `WRITES`, whose seeds keep their meaning. */
export const togglePersistence: Author = (contents, random) =>
  onTable(contents, random, ({ database, name, table }) => {
    const isUnlogged = !table.isUnlogged;
    const text = `alter table ${name} set ${isUnlogged ? 'unlogged' : 'logged'}`;
    return write(contents, database, [text], { tables: { [name]: { ...table, isUnlogged } } });
  });

export type WriteName = keyof typeof WRITES;

/** Returns the SQL expression for a row's checksum, used both to write and to verify it. */
export const pad = (value: string): string => `repeat(md5(${value} || n), 3)`;

/** Lists the tablespaces that contain a table. */
const tablespacesIn = (contents: Contents): readonly string[] => [
  ...new Set(
    Object.values(contents).flatMap(({ tables }) =>
      Object.values(tables).flatMap(({ tablespace }) => tablespace ?? []),
    ),
  ),
];

interface Place {
  readonly database: string;
  readonly name: string;
  readonly table: TableContents;
}

function onTable(
  contents: Contents,
  random: Random,
  author: (place: Place) => Write,
): Write | null {
  const places = Object.entries(contents).flatMap(([database, { tables }]) =>
    Object.entries(tables)
      .filter(([name]) => name !== MARKS && name !== FEED)
      .map(([name, table]) => ({ database, name, table })),
  );
  return places.length === 0 ? null : author(random.pick(places));
}

/** The table of marker rows, which includes one row for each recovery target. */
export const MARKS = 'marks';

export function newRows(
  { rows }: Pick<TableContents, 'rows'>,
  name: string,
  random: Random,
  fresh: number,
): { readonly text: string; readonly rows: TableContents['rows'] } {
  const first = Math.max(0, ...Object.keys(rows).map(Number)) + 1;
  const last = first + random.integer(0, ROWS_MAX);
  const value = `i${fresh}`;
  const keys = Array.from({ length: last - first + 1 }, (_, index) => first + index);
  return {
    text: `insert into ${name} select n, '${value}', ${pad(`'${value}'`)} from generate_series(${first}, ${last}) n`,
    rows: { ...rows, ...Object.fromEntries(keys.map((key) => [key, value])) },
  };
}

export function write(
  contents: Contents,
  database: string,
  texts: readonly string[],
  changes: Partial<DatabaseContents> = {},
): Write {
  const before = contents[database] ?? EMPTY;
  const after = {
    tables: { ...before.tables, ...changes.tables },
    sequences: { ...before.sequences, ...changes.sequences },
    largeObjects: { ...before.largeObjects, ...changes.largeObjects },
  };
  return {
    statements: texts.map((text) => ({ database, text })),
    after: { ...contents, [database]: after },
  };
}
