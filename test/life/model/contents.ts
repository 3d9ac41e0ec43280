/** Represents a cluster's contents as plain data, for comparing a server with the model. */

/** The contents of each database, keyed by name. */
export type Contents = Readonly<Record<string, DatabaseContents>>;

export interface DatabaseContents {
  readonly tables: Readonly<Record<string, TableContents>>;
  /** The last value of each sequence. */
  readonly sequences: Readonly<Record<string, number>>;
  /** The text of each large object, keyed by OID. */
  readonly largeObjects: Readonly<Record<string, string>>;
}

export interface TableContents {
  /** The value of each row, keyed by primary key. */
  readonly rows: Readonly<Record<string, string>>;
  readonly tablespace: string | null;
  /** The index names, in sorted order. */
  readonly indexes: readonly string[];
  readonly isUnlogged: boolean;
}

export const EMPTY: DatabaseContents = { tables: {}, sequences: {}, largeObjects: {} };

export interface Leniency {
  /**
   * Sequences are not transactional, so they may be ahead of the recovery target after a restore.
   */
  readonly mayHaveLaterSequences?: boolean;
  readonly needsUnloggedRows?: boolean;
}

/** Returns one message for each difference. */
export function differences(
  expected: Contents,
  found: Contents,
  leniency: Leniency = {},
): readonly string[] {
  return compared(expected, found, 'the database').flatMap(({ name, words, one, other }) =>
    one === undefined || other === undefined ? [words] : inDatabase(name, one, other, leniency),
  );
}

function inDatabase(
  database: string,
  expected: DatabaseContents,
  found: DatabaseContents,
  leniency: Leniency,
): readonly string[] {
  const tables = compared(expected.tables, found.tables, `the table ${database}.`);
  const sequences = compared(expected.sequences, found.sequences, `the sequence ${database}.`);
  const objects = compared(
    expected.largeObjects,
    found.largeObjects,
    `the large object ${database}.`,
  );
  return [
    ...tables.flatMap(({ name, words, one, other }) =>
      one === undefined || other === undefined
        ? [words]
        : inTable(`${database}.${name}`, one, other, leniency),
    ),
    ...sequences.flatMap(({ name, words, one, other }) => {
      if (one === undefined || other === undefined) return [words];
      const isRight = one === other || (leniency.mayHaveLaterSequences === true && other > one);
      return isRight ? [] : [`the sequence ${database}.${name} is at ${other}, expected ${one}`];
    }),
    ...objects.flatMap(({ words, one, other }) => (one === other ? [] : [words])),
  ];
}

function inTable(
  name: string,
  expected: TableContents,
  found: TableContents,
  leniency: Leniency,
): readonly string[] {
  // Unlogged tables are emptied by a crash or a change of primary, and cannot be read on standbys.
  const mayBeEmpty = expected.isUnlogged && leniency.needsUnloggedRows !== true;
  const place = ({ tablespace }: TableContents): string => tablespace ?? 'the default tablespace';
  return [
    ...(place(expected) === place(found)
      ? []
      : [`${name} is in ${place(found)}, expected ${place(expected)}`]),
    ...(expected.indexes.join() === found.indexes.join()
      ? []
      : [`${name} has indexes [${found.indexes.join()}], expected [${expected.indexes.join()}]`]),
    ...(mayBeEmpty && isEmpty(found) ? [] : inRows(name, expected.rows, found.rows)),
  ];
}

const isEmpty = ({ rows }: TableContents): boolean => Object.keys(rows).length === 0;

const SHOWN = 5;

function inRows(
  name: string,
  expected: TableContents['rows'],
  found: TableContents['rows'],
): readonly string[] {
  const keys = [...new Set([...Object.keys(expected), ...Object.keys(found)])];
  const wrong = keys.filter((key) => expected[key] !== found[key]);
  if (wrong.length === 0) return [];
  const shown = wrong
    .slice(0, SHOWN)
    .map((key) => `${key}: ${found[key] ?? 'missing'} instead of ${expected[key] ?? 'none'}`);
  const [have, want] = [Object.keys(found).length, Object.keys(expected).length];
  return [
    `${name} has ${have} rows, expected ${want}; ${wrong.length} differ (${shown.join('; ')})`,
  ];
}

interface Pair<T> {
  readonly name: string;
  readonly one: T | undefined;
  readonly other: T | undefined;
  /** The message to report if either value is missing or the values differ. */
  readonly words: string;
}

function compared<T>(
  expected: Readonly<Record<string, T>>,
  found: Readonly<Record<string, T>>,
  what: string,
): readonly Pair<T>[] {
  const names = [...new Set([...Object.keys(expected), ...Object.keys(found)])].toSorted();
  return names.map((name) => {
    const [one, other] = [expected[name], found[name]];
    const is = other === undefined ? 'missing' : one === undefined ? 'unexpected' : 'different';
    return { name, one, other, words: `${what} ${name} is ${is}`.replace('. ', '.') };
  });
}
