/**
 * Preserves strings that look like numbers. YAML parses `1.10` as 1.1 and `00123` as 123, so string
 * fields are restored from the source text. Numeric PostgreSQL parameters are not restored, because
 * PostgreSQL would interpret source text such as `0100` as octal. Conversely, `cpus` may be quoted,
 * as it must be in some versions of the stack file format.
 */
import { FAILSAFE_SCHEMA, loadAll, mergeTag, Schema, type LoadOptions } from 'js-yaml';
import { isNumericParameter, isTextParameter } from '../../core/databases/parameter-definitions';
import { clusterSchema, loadParameterDefinitions, type FieldSchema } from './definitions';

type Container = Record<string, unknown>;

/** A schema that parses every scalar as a string. */
const STRING_SCHEMA = new Schema([...FAILSAFE_SCHEMA.tags, mergeTag]);

/** The location of a number or boolean that should be a string. */
interface CoercedScalar {
  readonly holder: Container;
  readonly path: readonly string[];
}

/**
 * Restores the original text of string fields that YAML parsed as numbers or booleans. Modifies
 * `document`, which must have been parsed from `source`.
 */
export function preserveStringScalars(
  document: unknown,
  source: string,
  options: LoadOptions,
): void {
  const misread = findCoercedScalars(document, clusterSchema(), []);
  if (misread.length === 0) return;
  let written: unknown;
  try {
    written = loadAll(source, { ...options, schema: STRING_SCHEMA }).find(isContainer);
  } catch {
    // Parsing with STRING_SCHEMA fails if the source has an explicit YAML tag such as `!!int`. In
    // that case, keep the types that the user specified.
    return;
  }
  for (const { holder, path } of misread) {
    const text = path.reduce(getEntry, written);
    if (typeof text === 'string') holder[path.at(-1) ?? ''] = text;
  }
}

/** Also converts quoted numbers, for which the source text is not needed. */
function findCoercedScalars(
  value: unknown,
  schema: FieldSchema,
  path: readonly string[],
): CoercedScalar[] {
  if (!isContainer(value)) return [];
  return Object.entries(value).flatMap(([key, item]) => {
    const field = childSchema(schema, key);
    if (field === null) return [];
    const place = [...path, key];
    if (isContainer(item)) return findCoercedScalars(item, field, place);
    if (field.type === 'number' && /^\d*\.?\d+$/.test(String(item))) value[key] = Number(item);
    return shouldBeString(key, item, field) ? [{ holder: value, path: place }] : [];
  });
}

function childSchema(schema: FieldSchema, key: string): FieldSchema | null {
  const { properties = {}, additionalProperties, items } = schema;
  if (Object.hasOwn(properties, key)) return properties[key] ?? null;
  if (typeof additionalProperties === 'object') return additionalProperties;
  return items ?? null;
}

function shouldBeString(key: string, value: unknown, { type = [] }: FieldSchema): boolean {
  if (typeof value !== 'number' && typeof value !== 'boolean') return false;
  if (type === 'string' || isTextParameter(key, loadParameterDefinitions())) {
    return type.includes('string');
  }
  return (
    typeof value === 'number' &&
    type.includes('string') &&
    !isNumericParameter(key, loadParameterDefinitions())
  );
}

/** Returns an entry of a mapping or list, or undefined. */
const getEntry = (holder: unknown, key: string): unknown =>
  isContainer(holder) && Object.hasOwn(holder, key) ? holder[key] : undefined;

export const isContainer = (value: unknown): value is Container =>
  typeof value === 'object' && value !== null;
