/**
 * Records the parameter definitions of a running PostgreSQL server in
 * `crds/postgresql-parameters.json`, which is used to validate cluster files offline. To add a
 * PostgreSQL version, run:
 *
 * npx ts-node crds/parameters.ts postgres://postgres@localhost/postgres
 *
 * The definitions for PostgreSQL 16 were derived from versions 15 and 17 and the release notes.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { Client } from 'pg';
import { format, resolveConfig } from 'prettier';
import {
  type ParameterDefinition,
  type ParameterDefinitions,
} from '../src/core/databases/parameter-definitions';

const FILE = join(__dirname, 'postgresql-parameters.json');
/** Excludes `internal` parameters, which are read-only. */
const QUERY = `
select lower(name) as name, vartype as type, unit, min_val::float8 as min, max_val::float8 as max,
       enumvals as values, current_setting('server_version_num')::int / 10000 as version
  from pg_settings where context <> 'internal' and name not like '%.%' order by 1`;

type Row = {
  readonly [Key in keyof Omit<ParameterDefinition, 'versions'>]: ParameterDefinition[Key] | null;
} & {
  readonly name: string;
  readonly version: number;
};

/** Adds a version's definition, merging it with identical definitions of other versions. */
function withRow(
  forms: readonly ParameterDefinition[],
  { version, ...form }: Row,
): ParameterDefinition[] {
  const { type, unit, min, max, values } = form;
  const known = Object.entries({ type, unit, min, max, values }).filter(
    ([, value]) => value !== null,
  );
  const plain = Object.fromEntries(known);
  const others = forms
    .map((each) => ({ ...each, versions: each.versions.filter((one) => one !== version) }))
    .filter(({ versions }) => versions.length > 0);
  const same = others.find(({ versions: _, ...each }) => isDeepStrictEqual(each, plain));
  const versions = [...(same?.versions ?? []), version].toSorted((a, b) => a - b);
  return [
    ...others.filter((each) => each !== same),
    { versions, ...plain } as unknown as ParameterDefinition,
  ].toSorted((a, b) => Math.min(...a.versions) - Math.min(...b.versions));
}

async function main(connectionString: string): Promise<void> {
  const client = new Client({ connectionString });
  await client.connect();
  const { rows } = await client.query<Row>(QUERY);
  await client.end();
  const known = existsSync(FILE)
    ? (JSON.parse(readFileSync(FILE, 'utf8')) as ParameterDefinitions)
    : {};
  const forms = { ...known };
  for (const row of rows) forms[row.name] = withRow(forms[row.name] ?? [], row);
  const sorted = Object.fromEntries(Object.entries(forms).toSorted(([a], [b]) => (a < b ? -1 : 1)));
  const lines = Object.entries(sorted).map(
    ([name, each]) => `${JSON.stringify(name)}: ${JSON.stringify(each)}`,
  );
  const style = await resolveConfig(FILE);
  writeFileSync(FILE, await format(`{${lines.join(',\n')}}`, { ...style, filepath: FILE }));
}

void main(process.argv[2] ?? '');
