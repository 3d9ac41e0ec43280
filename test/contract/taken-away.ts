/** Finds values that were removed or changed. Additions are compatible and are ignored. */
export interface Loss {
  /** The path of keys to the value. */
  readonly place: readonly string[];
  /** Describes the old and new values. Absent if the value was removed. */
  readonly change?: string;
}

/** Compares two values recursively, ignoring the order of list items. */
export function takenAway(was: unknown, is: unknown, place: readonly string[] = []): Loss[] {
  if (is === undefined) return [{ place }];
  if (Array.isArray(was) && Array.isArray(is)) {
    const isThere = (item: unknown): boolean =>
      is.some((each) => takenAway(item, each).length === 0);
    return was
      .filter((item) => !isThere(item))
      .map((item) => ({ place: [...place, JSON.stringify(item)] }));
  }
  if (isObject(was) && isObject(is)) {
    return Object.entries(was).flatMap(([name, each]) =>
      takenAway(each, is[name], [...place, name]),
    );
  }
  return was === is
    ? []
    : [{ place, change: `was ${JSON.stringify(was)} and is ${JSON.stringify(is)}` }];
}

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Formats each difference as a message that ends with `advice`. */
export const sentences = (losses: readonly Loss[], advice: string): readonly string[] =>
  losses.map(({ place, change = 'is gone' }) => `${place.join(' / ')} ${change}: ${advice}.`);
