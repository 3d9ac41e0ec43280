/** Helpers for immutable objects. */

export const omitKey = <T>(
  all: Readonly<Record<string, T>>,
  name: string,
): Readonly<Record<string, T>> =>
  name in all ? Object.fromEntries(Object.entries(all).filter(([each]) => each !== name)) : all;

type Defined<T> = { [K in keyof T]?: Exclude<T[K], undefined> };

/** Keeps the defined fields, in order. Spread the result to set optional fields. */
export const omitUndefined = <T extends object>(all: T): Defined<T> =>
  Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)) as Defined<T>;

export const mapValues = <From, To>(
  all: Readonly<Record<string, From>>,
  map: (value: From, name: string) => To,
): Record<string, To> =>
  Object.fromEntries(Object.entries(all).map(([name, value]) => [name, map(value, name)]));

/** Returns null for an empty list, which tells `decide` that a rule does not match. */
export const nonEmpty = <T>(list: readonly T[]): readonly T[] | null =>
  list.length === 0 ? null : list;
