/** Maps the field names of the source to the names under which they are stored or sent. */

/**
 * Each key is a field name in the source, and `*` stands for every key of a map. Its value is the
 * stored name, a table for the field's own fields, or both. A table applies to each item of a list.
 */
export interface NameTable {
  readonly [name: string]: string | NameTable | readonly [stored: string, fields: NameTable];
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
  const convert: Convert = (value) => {
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return value.map(convert);
    const entries = Object.entries(value).map(([key, each]: [string, unknown]) => {
      const field = fields.get(key);
      const convertField = field?.convert ?? convertAny;
      return [field?.name ?? key, convertField ? convertField(each) : each] as const;
    });
    return Object.fromEntries(entries);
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
