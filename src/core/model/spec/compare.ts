/**
 * Compares specs structurally. No field names are hard-coded, so new fields are covered
 * automatically.
 */
import { type Spec } from './spec';

export interface SpecDifference {
  readonly path: string;
  /** The old value, or null if the field was absent. */
  readonly from: string | null;
  /** The new value, or null if the field was removed. */
  readonly to: string | null;
}

/** Whether two specs are equal. Applying an unchanged spec does not create a new generation. */
export const isSameSpec = (before: Spec, after: Spec): boolean =>
  listSpecDifferences(before, after).length === 0;

/** Compares specs as they are stored in JSON. List order is significant; key order is not. */
export const listSpecDifferences = (before: Spec, after: Spec): readonly SpecDifference[] =>
  differences('spec', before, after);

function differences(path: string, before: unknown, after: unknown): readonly SpecDifference[] {
  if (!isContainer(before) || !isContainer(after)) {
    const [from, to] = [jsonOf(before), jsonOf(after)];
    return from === to ? [] : [{ path, from, to }];
  }
  // Report a reordered list as a single difference instead of comparing its items field by field.
  const [from, to] = [itemNames(before), itemNames(after)];
  if (from !== to) return [{ path, from, to }];
  return Object.keys({ ...after, ...before }).flatMap((key) =>
    differences(`${path}.${key}`, before[key], after[key]),
  );
}

const isContainer = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null;

const jsonOf = (value: unknown): string | null =>
  value === undefined ? null : JSON.stringify(value);

function itemNames(value: unknown): string | null {
  if (!Array.isArray(value)) return null;
  return value
    .flatMap((item: unknown) =>
      isContainer(item) && typeof item['name'] === 'string' ? [item['name']] : [],
    )
    .join(', ');
}
