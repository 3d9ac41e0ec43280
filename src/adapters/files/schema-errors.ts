/**
 * Converts JSON Schema validation errors to user-facing messages that explain how to fix each
 * invalid field.
 */
import { type ErrorObject } from 'ajv';
import {
  createFieldError,
  fieldPath,
  quoteForMessage,
  type ValidationFinding,
} from '../../core/model/spec/findings';
import { findClosestMatch } from '../../core/base/suggestions';
import { parseDuration, parseSize, type ParsedQuantity } from '../../core/base/quantities';
import { type FieldSchema } from './definitions';

interface Schema extends FieldSchema {
  readonly description?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly examples?: readonly unknown[];
  readonly enum?: readonly unknown[];
}

/** A validation error, together with the key path of the invalid value. */
export interface SchemaFinding {
  readonly finding: ValidationFinding;
  readonly place: readonly string[];
}

/**
 * Fields that this version does not implement. They get a specific hint so that users do not
 * suspect a typo.
 */
const UNSUPPORTED_FIELD_HINTS: Readonly<Record<string, string>> = {
  'spec.postgres.extensions': 'install the extensions in a custom image and set `spec.image`',
  'spec.paused': 'use `pgswarm pause`',
};

interface Explanation {
  readonly message: string;
  readonly hint: string;
}

function invalid(noun: string, hint: string): (text: string) => Explanation {
  return (text) => ({ message: `${quoteForMessage(text)} is not a valid ${noun}`, hint });
}

/**
 * Error messages for strings that fail a pattern check. They describe the expected format instead
 * of showing the regular expression.
 */
const FORMAT_ERRORS: Readonly<Record<string, (text: string) => Explanation | null>> = {
  size: (text) => problemOf(parseSize(text)),
  duration: (text) => problemOf(parseDuration(text)),
  name: invalid('name', 'use up to 30 lowercase letters, digits and hyphens, for example pg1'),
  identifier: invalid(
    'name for a role or database',
    'use up to 63 letters, digits, underscores and hyphens',
  ),
  hostname: invalid('hostname', 'use the hostname shown by `docker node ls`'),
  nodeId: invalid(
    'node ID',
    'use the full 25-character ID shown by `docker node ls`, or use `hostname` to select the node by name',
  ),
  labelValue: invalid('label value', 'use a single-line value, as shown by `docker node inspect`'),
  volume: invalid('volume name', "use the name shown by `docker volume ls` on the server's node"),
  backup: invalid('backup ID', 'use an ID shown by `pgswarm backups`, such as 20261121T020000Z'),
  image: invalid('image name', 'use the same format as for `docker pull`'),
};

const problemOf = (parsed: ParsedQuantity): Explanation | null =>
  parsed.kind === 'problem' ? parsed : null;

/**
 * Converts schema errors to validation findings, preserving their order. At most one error is
 * reported per path.
 */
export function schemaErrorsToFindings(errors: readonly ErrorObject[]): SchemaFinding[] {
  const seen = new Set<string>();
  return errors
    .filter((error) => error.propertyName === undefined)
    .map(toFinding)
    .filter(({ finding }) => !seen.has(finding.path) && seen.add(finding.path));
}

function toFinding(error: ErrorObject): SchemaFinding {
  const place = error.instancePath
    .split('/')
    .slice(1)
    .map((key) => key.replaceAll('~1', '/').replaceAll('~0', '~'));
  const schema = (error.parentSchema ?? {}) as Schema;
  const params = error.params as Readonly<Record<string, unknown>>;
  if (error.keyword === 'required') {
    return missingField(place, schema, String(params['missingProperty']));
  }
  if (error.keyword === 'additionalProperties') {
    return unknownField(place, schema, String(params['additionalProperty']));
  }
  if (error.keyword === 'propertyNames') return badKey(place, String(params['propertyName']));
  const path = formatPath(place);
  const { message, hint } = wrongValue(error, schema);
  return { place, finding: createFieldError(path, message, hint) };
}

/** Formats a key path. For example, `['spec', 'servers', '0']` becomes `spec.servers[0]`. */
const formatPath = (place: readonly string[]): string =>
  place.reduce((path, key) => (/^\d+$/.test(key) ? `${path}[${key}]` : fieldPath(path, key)), '');

function missingField(place: readonly string[], schema: Schema, name: string): SchemaFinding {
  const field = schema.properties?.[name];
  const meaning = field?.description === undefined ? '' : ` (${firstSentence(field.description)})`;
  const example = formatExample(name, field);
  const hint =
    example === null
      ? `add the field${meaning}`
      : `add the field, for example ${example}${meaning}`;
  // Point at the missing field rather than its parent, so that its siblings are still checked.
  return findingAt(place, name, 'this field is required', hint);
}

function unknownField(place: readonly string[], schema: Schema, name: string): SchemaFinding {
  const path = fieldPath(formatPath(place), name);
  const known = Object.keys(schema.properties ?? {});
  const unsupportedHint = Object.hasOwn(UNSUPPORTED_FIELD_HINTS, path)
    ? UNSUPPORTED_FIELD_HINTS[path]
    : undefined;
  const suggestion = findClosestMatch(name, known);
  if (unsupportedHint !== undefined) {
    const message = `the field ${quoteForMessage(name)} is not supported by this version of pgswarm`;
    return findingAt(place, name, message, `remove the field and ${unsupportedHint} instead`);
  }
  const hint =
    suggestion === null
      ? `valid fields are: ${known.join(', ')}`
      : `did you mean \`${suggestion}\`?`;
  return findingAt(place, name, `unknown field ${quoteForMessage(name)}`, hint);
}

function badKey(place: readonly string[], name: string): SchemaFinding {
  const hint = 'use a name without `=` or spaces, for example `rack: b`';
  return findingAt(place, name, `${quoteForMessage(name)} is not a valid label name`, hint);
}

function findingAt(
  parent: readonly string[],
  name: string,
  message: string,
  hint: string,
): SchemaFinding {
  const finding = createFieldError(fieldPath(formatPath(parent), name), message, hint);
  return { place: [...parent, name], finding };
}

function wrongValue(error: ErrorObject, schema: Schema): Explanation {
  const value: unknown = error.data;
  const form = schema['x-form'] ?? '';
  if (error.keyword === 'type') return wrongType(value, schema);
  if (error.keyword === 'const' || error.keyword === 'enum') {
    return wrongChoice(value, schema, error);
  }
  if (form === 'node') return wrongNode(value);
  const formatError =
    typeof value === 'string' && value !== '' ? FORMAT_ERRORS[form]?.(value) : null;
  return formatError ?? outOfBounds(error);
}

function wrongNode(value: unknown): Explanation {
  const selectors = Object.keys(value as object);
  const hint = 'specify exactly one of `hostname`, `id` or `labels`';
  if (selectors.length === 0) return { message: 'no node is specified', hint };
  return {
    message: `only one node selector is allowed, but found ${selectors.length}: ${selectors.join(', ')}`,
    hint,
  };
}

const TYPE_NAMES: Readonly<Record<string, string>> = {
  object: 'a mapping (`name: value` lines)',
  array: 'a list (lines that begin with `-`)',
  string: 'a string',
  integer: 'an integer',
  number: 'a number',
  boolean: 'a boolean (true or false)',
  null: 'nothing',
};

const describeType = (type: string): string => TYPE_NAMES[type] ?? type;

function jsonType(value: unknown): string {
  if (value === null || value === undefined) return 'null';
  if (Array.isArray(value)) return 'array';
  return typeof value;
}

function wrongType(value: unknown, schema: Schema): Explanation {
  const expectedTypes = [schema.type ?? []].flat();
  const kind = jsonType(value);
  const example = formatExample(null, schema);
  const exampleSuffix = example === null ? '' : `, such as ${example}`;
  if (kind === 'null') {
    return {
      message: 'the field has no value',
      hint: `specify a value${exampleSuffix}, or remove the field`,
    };
  }
  const found = typeof value === 'number' ? `the number ${value}` : describeType(kind);
  const expected = expectedTypes.map(describeType).join(' or ');
  // Quotation marks make an integer a string in YAML.
  const isQuoted =
    expectedTypes.includes('integer') && typeof value === 'string' && /^\d+$/.test(value);
  const hint = isQuoted
    ? `remove the quotation marks around ${value}`
    : `specify ${expected}${exampleSuffix}`;
  return { message: `expected ${expected}, but found ${found}`, hint };
}

function wrongChoice(value: unknown, schema: Schema, error: ErrorObject): Explanation {
  const params = error.params as { readonly allowedValue?: unknown };
  const allowed = (schema.enum ?? [params.allowedValue]).map(String);
  const shown =
    typeof value === 'object' && value !== null ? describeType(jsonType(value)) : String(value);
  // Do not suggest a similar spelling for numbers: 19 is not a typo for 15.
  const suggestion = typeof value === 'number' ? null : findClosestMatch(shown, allowed);
  const hint = `use ${(suggestion === null ? allowed : [suggestion]).join(' or ')}`;
  return { message: `invalid value ${quoteForMessage(shown)}`, hint };
}

/**
 * Error messages for JSON Schema range and length constraints, such as `minimum` and `maxLength`.
 */
const BOUNDS: Readonly<
  Record<string, (limit: number) => readonly [message: string, hint: string]>
> = {
  minimum: (limit) => [`must be at least ${limit}`, 'use a larger number'],
  maximum: (limit) => [`must be at most ${limit}`, 'use a smaller number'],
  minLength: (limit) =>
    limit === 1
      ? ['must not be empty', 'specify a value']
      : [`must have at least ${limit} characters`, 'use a longer value'],
  maxLength: (limit) => [`must not be longer than ${limit} characters`, 'use a shorter value'],
  minItems: (limit) => [`must have ${limit} or more items`, 'add an item'],
  maxItems: (limit) => [`must not have more than ${limit} items`, 'remove some items'],
  minProperties: (limit) => [`must have ${limit} or more fields`, 'add a field'],
  maxProperties: (limit) => [`must not have more than ${limit} fields`, 'remove some fields'],
};

function outOfBounds(error: ErrorObject): Explanation {
  const { limit } = error.params as { readonly limit?: number };
  const bound = BOUNDS[error.keyword]?.(limit ?? 0);
  if (bound === undefined) {
    return { message: error.message ?? 'invalid value', hint: 'see the cluster file reference' };
  }
  const isCreatable = /^\/spec\/(roles|databases)$/.test(error.instancePath);
  return { message: bound[0], hint: isCreatable ? 'create the others with SQL' : bound[1] };
}

function formatExample(name: string | null, schema: Schema | undefined): string | null {
  const example = schema?.examples?.[0];
  if (example === undefined) return null;
  const text = typeof example === 'string' ? example : JSON.stringify(example);
  return name === null ? `\`${text}\`` : `\`${name}: ${text}\``;
}

const firstSentence = (text: string): string => text.split(/[.:](?: |$)/)[0] ?? text;
