/** Maps the field names of the source to the names under which they are stored or sent. */
import { isDeepStrictEqual } from 'node:util';

/** The key of the values of absent fields. A field that has this value is not stored. */
export const OMITTED = Symbol('omitted');
/** The key of the stored names of an enumeration's values. */
export const VALUES = Symbol('values');

/**
 * Each key is a field name in the source, and `*` stands for every key of a map. Its value is the
 * stored name, a table for the field's own fields, or both. A table applies to each item of a list.
 */
export interface NameTable {
  readonly [name: string]: string | NameTable | readonly [stored: string, fields: NameTable];
  readonly [OMITTED]?: Readonly<Record<string, unknown>>;
  readonly [VALUES]?: Readonly<Record<string, string>>;
}

type StoredName<Name, Entry> = Entry extends string
  ? Entry
  : Entry extends readonly [infer Stored extends string, unknown]
    ? Stored
    : Name;

type RenamedField<T, Entry> = Entry extends string
  ? T
  : Renamed<T, Entry extends readonly [string, infer Fields] ? Fields : Entry>;

/** The type `T` with the stored names of `Table`. */
export type Renamed<T, Table> = T extends readonly (infer Item)[]
  ? readonly Renamed<Item, Table>[]
  : T extends object
    ? {
        [K in keyof T as K extends keyof Table ? StoredName<K, Table[K]> : K]: K extends keyof Table
          ? RenamedField<T[K], Table[K]>
          : Table extends { readonly '*': infer Fields }
            ? Renamed<T[K], Fields>
            : T[K];
      }
    : T;

export type Encoder<Table> = <T>(value: T) => Renamed<T, Table>;
export type Decoder<T> = (stored: unknown) => T;

type Convert = (value: unknown) => unknown;

/** The order of the fields is kept, because digests depend on it. Unknown fields are kept too. */
function createConverter(table: NameTable, isEncoding: boolean): Convert {
  const fields = new Map<string, { readonly name: string; readonly convert: Convert | null }>();
  for (const [name, entry] of Object.entries(table)) {
    const [stored, inner] = splitEntry(name, entry);
    const convert = inner && createConverter(inner, isEncoding);
    fields.set(isEncoding ? name : stored, { name: isEncoding ? stored : name, convert });
  }
  const convertAny = fields.get('*')?.convert;
  const { [OMITTED]: omitted = {}, [VALUES]: storedValues = {} } = table;
  const values = new Map<unknown, string>(
    Object.entries(storedValues).map(([own, stored]) =>
      isEncoding ? [own, stored] : [stored, own],
    ),
  );
  const isOmitted = ([key, each]: [string, unknown]): boolean =>
    isEncoding && Object.hasOwn(omitted, key) && isDeepStrictEqual(each, omitted[key]);
  const convert: Convert = (value) => {
    if (typeof value !== 'object' || value === null) return values.get(value) ?? value;
    if (Array.isArray(value)) return value.map(convert);
    const kept = Object.entries(value).filter((entry) => !isOmitted(entry));
    const entries = kept.map(([key, each]: [string, unknown]) => {
      const field = fields.get(key);
      const convertField = field?.convert ?? convertAny;
      return [field?.name ?? key, convertField ? convertField(each) : each] as const;
    });
    const converted = Object.fromEntries(entries);
    if (!isEncoding) for (const [key, each] of Object.entries(omitted)) converted[key] ??= each;
    return converted;
  };
  return convert;
}

function splitEntry(name: string, entry: NameTable[string]): readonly [string, NameTable | null] {
  if (typeof entry === 'string') return [entry, null];
  return Array.isArray(entry) ? (entry as [string, NameTable]) : [name, entry as NameTable];
}

/** Returns a function that gives a value's fields their stored names. */
export const toStoredNames = <Table extends NameTable>(table: Table): Encoder<Table> =>
  createConverter(table, true) as Encoder<Table>;

/** Returns the inverse of `toStoredNames`. It does not validate the value. */
export const fromStoredNames = <T>(table: NameTable): Decoder<T> =>
  createConverter(table, false) as Decoder<T>;
