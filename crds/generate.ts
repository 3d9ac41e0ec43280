/**
 * Generates the TypeScript types, defaults and reference page from the schema. Run it with `npm run
 * generate`; test/tidy checks that the generated files are up to date.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { compile } from 'json-schema-to-typescript';
import { format, resolveConfig } from 'prettier';

const ROOT = join(__dirname, '..');
const SCHEMA = 'crds/postgrescluster.schema.json';

interface Schema {
  readonly description?: string;
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly additionalProperties?: Schema | boolean;
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly default?: unknown;
  readonly examples?: readonly unknown[];
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly 'x-form'?: string;
}

export interface GeneratedFile {
  /** The output path, relative to the package root. */
  readonly path: string;
  readonly text: string;
}

export async function generate(): Promise<GeneratedFile[]> {
  const source = readFileSync(join(ROOT, SCHEMA), 'utf8');
  return [
    { path: 'src/core/model/spec/generated.ts', text: await renderTypes(source) },
    {
      path: 'docs/reference/postgrescluster.md',
      text: renderReference(JSON.parse(source) as Schema),
    },
  ];
}

async function renderTypes(source: string): Promise<string> {
  // An index signature for the `x-` keys would hide misspelled fields from the compiler.
  const { patternProperties: _, ...schema } = JSON.parse(source) as Parameters<typeof compile>[0];
  const types = await compile(schema, 'PostgresCluster', {
    bannerComment: `/** Generated from ${SCHEMA} by \`npm run generate\`; do not edit. */`,
    ignoreMinAndMaxItems: true,
    format: false,
  });
  const defaults = JSON.stringify(defaultsOf((schema as Schema).properties?.['spec'] ?? {}));
  const text = `${types}
/** Defaults of the spec's fields; under \`servers\` those of one server. */
export const DEFAULTS = ${defaults} as const;
`;
  const style = await resolveConfig(join(ROOT, 'src/core/model/spec/generated.ts'));
  return format(text, { ...style, parser: 'typescript' });
}

/** Collects a schema's defaults in the shape of the document, or undefined if it has none. */
function defaultsOf(schema: Schema): unknown {
  if (schema.default !== undefined) return schema.default;
  if (schema.items !== undefined) return defaultsOf(schema.items);
  const entries = Object.entries(schema.properties ?? {})
    .map(([name, field]) => [name, defaultsOf(field)] as const)
    .filter(([, value]) => value !== undefined);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

// ── the reference ────────────────────────────────────────────────────────────────────────────

const FORMS: Readonly<Record<string, string>> = {
  duration: 'duration',
  size: 'size',
  subnet: 'IPv4 subnet',
  name: 'name',
};

function renderReference(schema: Schema): string {
  return [
    '# PostgresCluster',
    `<!-- Generated from ${SCHEMA} by \`npm run generate\`; do not edit. -->`,
    schema.description ?? '',
    'A duration consists of numbers followed by `ms`, `s`, `m`, `h`, `d` or `w`, such as `500ms`, `1m30s` or `30 days`. ' +
      'A size is a number followed by `B`, `kB`, `MB`, `GB` or `TB`, such as `16MB`, or by a unit of a stack file, such as ' +
      '`512M`. The multiplier is always 1024. PostgreSQL parameters accept only the units of PostgreSQL. Top-level keys ' +
      'that start with `x-` are ignored, and can hold YAML anchors. Other ' +
      'fields that are not listed here are rejected. `pgswarm validate -f FILE` reports all errors in a file at once.',
    ...renderObject('', schema),
    '',
  ].join('\n\n');
}

/** Renders the table of an object's fields, followed by the tables of its nested objects. */
function renderObject(path: string, schema: Schema): string[] {
  const fields = Object.entries(schema.properties ?? {});
  if (fields.length === 0) return [];
  const rows = fields.map(([name, field]) => {
    const required = schema.required?.includes(name) === true;
    return [
      `\`${name}\``,
      typeOf(field),
      defaultOf(field, required),
      meaning(field),
      example(field),
    ];
  });
  const head = ['field', 'type', 'default', 'meaning', 'example'];
  const lines = [head, head.map(() => '---'), ...rows].map((row) => `| ${row.join(' | ')} |`);
  const below = fields.flatMap(([name, field]) => {
    const under = path === '' ? name : `${path}.${name}`;
    return field.items === undefined
      ? renderObject(under, field)
      : renderObject(`${under}[]`, field.items);
  });
  const title = path === '' ? [] : [`## ${path}`, schema.description ?? ''];
  return [...title, lines.join('\n'), ...below];
}

function typeOf(field: Schema): string {
  if (field.const !== undefined) return code(field.const);
  if (field.enum !== undefined) return field.enum.map(code).join(' or ');
  if (field.items !== undefined) {
    const bounds = `${field.minItems ?? 0} to ${field.maxItems ?? 'any number'}`;
    return `list (${bounds}) of ${typeOf(field.items)}`;
  }
  if (typeof field.additionalProperties === 'object') {
    return `map of name to ${typeOf(field.additionalProperties)}`;
  }
  const form = FORMS[field['x-form'] ?? ''];
  if (form !== undefined) return form;
  const type = [field.type ?? 'any'].flat().join(', ');
  return field.maximum === undefined ? type : `${type}, ${field.minimum ?? 0} to ${field.maximum}`;
}

function defaultOf(field: Schema, required: boolean): string {
  if (required) return '(required)';
  return field.default === undefined ? '' : code(field.default);
}

const meaning = (field: Schema): string => cell(field.description ?? '');
const example = (field: Schema): string =>
  field.examples?.[0] === undefined ? '' : code(field.examples[0]);
const code = (value: unknown): string =>
  `\`${cell(typeof value === 'string' ? value : JSON.stringify(value))}\``;
const cell = (text: string): string => text.replaceAll('|', '\\|');

async function main(): Promise<void> {
  for (const { path, text } of await generate()) writeFileSync(join(ROOT, path), text);
}

if (require.main === module) void main();
