/** Helpers for immutable objects. */

export const omitKey = <T>(
  all: Readonly<Record<string, T>>,
  name: string,
): Readonly<Record<string, T>> =>
  name in all ? Object.fromEntries(Object.entries(all).filter(([each]) => each !== name)) : all;
