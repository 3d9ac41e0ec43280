/** Loads and caches the cluster schema and the PostgreSQL parameter definitions from `crds/`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ParameterDefinitions } from '../../core/databases/parameter-definitions';

/** Reads a definition file from `crds/`. The relative path works from both `src` and `dist`. */
const read = (name: string): unknown =>
  JSON.parse(readFileSync(join(__dirname, '../../../crds', name), 'utf8'));

/** The subset of JSON Schema that describes the structure of a cluster file. */
export interface FieldSchema {
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, FieldSchema>>;
  readonly additionalProperties?: FieldSchema | boolean;
  readonly items?: FieldSchema;
  /** The syntax of a string, such as `duration` or `size`. */
  readonly 'x-form'?: string;
}

let schema: FieldSchema | null = null;
let parameterDefinitions: ParameterDefinitions | null = null;

export const clusterSchema = (): FieldSchema =>
  (schema ??= read('postgrescluster.schema.json') as FieldSchema);

export const loadParameterDefinitions = (): ParameterDefinitions =>
  (parameterDefinitions ??= read('postgresql-parameters.json') as ParameterDefinitions);
