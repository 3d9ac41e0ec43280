/** Extracts the supported fields of a cluster file from the schema. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { validateClusterFile } from '../../src/cli/documents';
import { formatFindings } from '../../src/core/model/spec/findings';
import { type Spec, type SpecRecord } from '../../src/core/model/spec/spec';
import { recordFolder } from './recorded';
import { readDocument } from '../../src/adapters/files/documents';
import { listFormerDefaults } from '../../src/core/model/spec/former-defaults';
import { EMPTY_VALIDATION_CONTEXT } from '../../src/core/reconcile/cluster-file/free-subnet';
import { type PostgresCluster } from '../../src/core/model/spec/generated';
import { encodeSpecRecord } from '../../src/adapters/stored/spec-record';

/** The fields, keyed by a path such as `spec.servers[].port`. `*` matches any key. */
export type Fields = Readonly<Record<string, Field>>;

export interface Field {
  readonly type: readonly string[];
  readonly isRequired?: true;
  readonly default?: unknown;
  readonly values?: readonly unknown[];
  /** The string format, from the schema's `x-form` and `pattern`. */
  readonly forms?: readonly string[];
  /** Numeric constraints, such as `minimum` and `maxLength`. */
  readonly limits?: Readonly<Record<string, number>>;
}

interface Schema {
  readonly type: string | readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly additionalProperties?: Schema | boolean;
  readonly propertyNames?: Partial<Schema>;
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly default?: unknown;
  readonly pattern?: string;
  readonly 'x-form'?: string;
}

const FILE = join(__dirname, '../../crds/postgrescluster.schema.json');

export const fieldsOffered = (): Fields =>
  Object.fromEntries(below('', JSON.parse(readFileSync(FILE, 'utf8')) as Schema, true));

/** Returns the specs in the form in which they are stored. */
export const storedSpecsRead = (version: string): Readonly<Record<string, Spec>> =>
  Object.fromEntries(
    Object.entries(specsRead(version)).map(([name, spec]) => [
      name,
      (encodeSpecRecord({ spec } as SpecRecord) as SpecRecord).spec,
    ]),
  );

/** The spec that each recorded file gives to a cluster of that release. Throws if a file is rejected. */
export function specsRead(version: string): Readonly<Record<string, Spec>> {
  const folder = recordFolder(version);
  const files = readdirSync(folder).filter((name) => name.endsWith('.yaml'));
  return Object.fromEntries(
    files.map((name) => {
      const path = join(folder, name);
      const { metadata } = readDocument(path).document as PostgresCluster;
      const formerDefaults = new Map([[metadata.name, listFormerDefaults({})]]);
      const context = { ...EMPTY_VALIDATION_CONTEXT, formerDefaults };
      const { spec, findings } = validateClusterFile(path, [], context);
      if (spec === null) throw new Error(`could not load ${name}: ${formatFindings(findings)}`);
      return [name, spec];
    }),
  );
}

function below(path: string, schema: Schema, isRequired: boolean): [string, Field][] {
  const { properties = {}, items, additionalProperties: others, required = [] } = schema;
  const under = path === '' ? '' : `${path}.`;
  return [
    ...(path === '' ? [] : [[path, fieldOf(schema, isRequired)] satisfies [string, Field]]),
    ...Object.entries(properties).flatMap(([name, field]) =>
      below(`${under}${name}`, field, required.includes(name)),
    ),
    ...(items === undefined ? [] : below(`${path}[]`, items, false)),
    ...(typeof others === 'object' ? below(`${under}*`, others, false) : []),
  ];
}

function fieldOf(schema: Schema, isRequired: boolean): Field {
  const values = schema.const === undefined ? schema.enum : [schema.const];
  const forms = [schema['x-form'], schema.pattern, schema.propertyNames?.pattern];
  const limits = Object.entries(schema).filter((entry): entry is [string, number] =>
    /^(min|max)/.test(entry[0]),
  );
  return {
    type: [schema.type].flat(),
    ...(isRequired ? { isRequired } : {}),
    ...(schema.default === undefined ? {} : { default: schema.default }),
    ...(values === undefined ? {} : { values }),
    ...(forms.some(Boolean) ? { forms: forms.filter((form) => form !== undefined) } : {}),
    ...(limits.length === 0 ? {} : { limits: Object.fromEntries(limits) }),
  };
}

// ── comparing ────────────────────────────────────────────────────────────────────────────────

/** Returns a message for each field that is now more restrictive or has a different meaning. */
export function fieldsRefused(was: Fields, is: Fields): readonly string[] {
  const demanded = Object.entries(is).filter(
    ([path, field]) => field.isRequired && !(path in was) && parentOf(path) in was,
  );
  return [
    ...Object.entries(was).flatMap(([path, field]) => {
      const now = is[path];
      return now === undefined ? [`${path} is gone: take it again.`] : refused(path, field, now);
    }),
    ...demanded.map(([path]) => `${path} is new and required: give it a default.`),
  ];
}

const parentOf = (path: string): string => path.replace(/\.[^.]+$/, '');

function refused(path: string, was: Field, is: Field): readonly string[] {
  const [before, now] = [was.default, is.default].map((value) => JSON.stringify(value));
  const types = was.type.filter((type) => !is.type.includes(type));
  const values = (was.values ?? []).filter((value) => is.values?.includes(value) === false);
  const isListed = was.values === undefined && is.values !== undefined;
  const forms = (is.forms ?? []).filter((form) => was.forms?.includes(form) !== true);
  const limits = Object.entries(is.limits ?? {}).filter(([name, limit]) => {
    const sign = name.startsWith('min') ? 1 : -1;
    return sign * limit > sign * (was.limits?.[name] ?? -sign * Infinity);
  });
  return [
    ...(is.isRequired && !was.isRequired ? [`${path} could be left out: let it be.`] : []),
    ...(before === now
      ? []
      : [`${path} was ${before} by default and is ${now}: files without it must mean the same.`]),
    ...types.map((type) => `${path} could be of type ${type}: take that, too.`),
    ...values.map((value) => `${path} could be ${String(value)}: take that, too.`),
    ...(isListed ? [`${path} has a list of allowed values now: take all others, too.`] : []),
    ...forms.map((form) => `${path} has to look like ${form} now: take what it could be before.`),
    ...limits.map(([name, limit]) => `${path} has ${name} ${limit} now: take what it took before.`),
  ];
}
