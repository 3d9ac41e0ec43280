/** Adds the parameters without which a declared extension cannot be created or used. */
import { type DatabaseSpec } from '../model/spec/spec';

type Parameters = Readonly<Record<string, string>>;
type Databases = readonly Pick<DatabaseSpec, 'name' | 'extensions'>[] | undefined;

/** Each of these extensions has a library of the same name. */
const PRELOADED = ['timescaledb', 'pg_cron', 'pg_squeeze', 'pg_stat_statements', 'pgaudit'];
const LIBRARIES = 'shared_preload_libraries';
const CRON_DATABASE = 'cron.database_name';

export const findDeclaringDatabase = (databases: Databases, name: string): string | undefined =>
  databases?.find(({ extensions }) => extensions.some((each) => each.split('=')[0] === name))?.name;

export function withPreloadedExtensions(parameters: Parameters, databases?: Databases): Parameters {
  const findDatabase = (name: string): string | undefined => findDeclaringDatabase(databases, name);
  const findKey = (name: string): string | undefined =>
    Object.keys(parameters).find((each) => each.toLowerCase() === name);
  const key = findKey(LIBRARIES) ?? LIBRARIES;
  const given = parameters[key]?.trim() ?? '';
  const listed = given.split(/[\s,"/]+/).map((name) => name.replace(/\.so$/, ''));
  const missing = PRELOADED.filter(
    (name) => findDatabase(name) !== undefined && !listed.includes(name),
  );
  // pg_cron can be created only in the database that this parameter names.
  const cronDatabase = findKey(CRON_DATABASE) === undefined ? findDatabase('pg_cron') : undefined;
  return {
    ...parameters,
    ...(missing.length === 0 ? {} : { [key]: [given, ...missing].filter(Boolean).join(',') }),
    ...(cronDatabase === undefined || cronDatabase === 'postgres'
      ? {}
      : { [CRON_DATABASE]: cronDatabase }),
  };
}
