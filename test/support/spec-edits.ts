/** Derives from the schema, for any field, two valid cluster files that differ in that field. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { load } from 'js-yaml';
import { validateDocument } from '../../src/adapters/files/documents';
import { recordFolder } from '../contract/recorded';
import { PREVIOUS_RELEASE } from './releases';

interface Schema {
  readonly type: string | readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly enum?: readonly unknown[];
  readonly examples?: readonly unknown[];
}

export interface SchemaField {
  /** `*` stands for any list index or map key. */
  readonly path: readonly string[];
  readonly schema: Schema;
}

type Tree = Record<string, unknown>;

const SCHEMA = join(__dirname, '../../crds/postgrescluster.schema.json');
const FOLDER = recordFolder(PREVIOUS_RELEASE.version);
const DOCUMENTS = readdirSync(FOLDER)
  .filter((name) => name.endsWith('.yaml'))
  .map((name) => load(readFileSync(join(FOLDER, name), 'utf8')));

/** Tried after the schema's own examples. */
const SAMPLES: Readonly<Record<string, readonly unknown[]>> = {
  boolean: [true, false],
  integer: [2, 200, 1500],
  number: [2, 200],
  string: [
    ...['alpha', 'beta', 'pg2', 'pg3', 'shop', 'clerk', '8s', '3h', '2GB', 'UTC', '0 1 * * *'],
    ...['current', 'public.other', 'pg_read_all_stats', '/mnt/other', 'https://other.example.com'],
    ...['10.0.205.0/24', 'host all all all scram-sha-256', '2026-11-22T00:00:00Z', '0/4000060'],
    'a'.repeat(25),
  ],
};

/** Every scalar field below `spec`. */
export const specFields = (): readonly SchemaField[] =>
  fieldsBelow(['spec'], (JSON.parse(readFileSync(SCHEMA, 'utf8')) as Schema).properties!['spec']!);

function fieldsBelow(path: readonly string[], schema: Schema): readonly SchemaField[] {
  const member = schema.items ?? schema.additionalProperties;
  const children = Object.entries({
    ...schema.properties,
    ...(typeof member === 'object' ? { '*': member } : {}),
  });
  if (children.length === 0) return [{ path, schema }];
  return children.flatMap(([name, child]) => fieldsBelow([...path, name], child));
}

export function editOf({ path, schema }: SchemaField): readonly [before: unknown, after: unknown] {
  const values = schema.enum ?? [
    ...(schema.examples ?? []),
    ...[schema.type].flat().flatMap((type) => SAMPLES[type] ?? []),
  ];
  const places = DOCUMENTS.flatMap((document) =>
    expand(document, path).map((keys) => ({ document, keys })),
  );
  for (const { document, keys } of places) {
    const present = keys.reduce<unknown>(
      (node, key) => (node as Tree | undefined)?.[key],
      document,
    );
    const valid = present === undefined ? [] : [document];
    for (const value of new Set(values.filter((each) => each !== present))) {
      const edited = withValue(document, keys, value);
      if (isValid(edited)) valid.push(edited);
      if (valid.length === 2) return [valid[0], valid[1]];
    }
  }
  // Some fields exclude their siblings, for example the kinds of recovery target.
  for (const { document, keys } of places) {
    const edited = values
      .map((value) => withValue(document, keys.slice(0, -1), { [keys.at(-1)!]: value }))
      .find(isValid);
    if (edited !== undefined) return [document, edited];
  }
  throw new Error(
    `could not find two valid values for ${path.join('.')}: add examples to the schema`,
  );
}

const isValid = (document: unknown): boolean => validateDocument(document).spec !== null;

/** Replaces each `*` with the keys that exist in the document. */
function expand(node: unknown, [key, ...rest]: readonly string[]): readonly (readonly string[])[] {
  if (key === undefined) return [[]];
  const tree = (node ?? {}) as Tree;
  return (key === '*' ? Object.keys(tree) : [key]).flatMap((each) =>
    expand(tree[each], rest).map((keys) => [each, ...keys]),
  );
}

export function withValue(
  node: unknown,
  [key, ...rest]: readonly string[],
  value: unknown,
): unknown {
  if (key === undefined) return value;
  const copy = structuredClone(node ?? {}) as Tree;
  copy[key] = withValue(copy[key], rest, value);
  return copy;
}
