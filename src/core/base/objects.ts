/** Helpers for immutable objects. */

export const omitKey = <T>(
  all: Readonly<Record<string, T>>,
  name: string,
): Readonly<Record<string, T>> =>
  name in all ? Object.fromEntries(Object.entries(all).filter(([each]) => each !== name)) : all;

/** Returns null for an empty list, which tells `decide` that a rule does not match. */
export const nonEmpty = <T>(list: readonly T[]): readonly T[] | null =>
  list.length === 0 ? null : list;
