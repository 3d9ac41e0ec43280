/** Describes the declared databases that are missing, and the roles that are no longer declared. */
import { type DatabaseSpec, type Spec } from '../model/spec/spec';
import { formatNameList } from '../postgres/contents';
import { buildDatabaseStatements } from './declared';
import { type MissingDatabase } from '../postgres/types';

/** Has no recovery command, because an event outlives the next drop. */
export const summarizeMissingDatabase = ({ name, dropLsn, existing }: MissingDatabase): string =>
  existing === undefined
    ? `database ${name} was ${dropLsn === undefined ? 'dropped or renamed' : `dropped at ${dropLsn}`}`
    : `the restored or imported data has no database ${name}`;

export function describeMissingDatabase(missing: MissingDatabase, spec: Spec): string {
  const { cluster, postgres, databases = [] } = spec;
  const { name, dropLsn, existing } = missing;
  const initial: DatabaseSpec = {
    name,
    owner: postgres.owner,
    connectionLimit: -1,
    extensions: [],
  };
  const [create = ''] = buildDatabaseStatements(
    databases.find((each) => each.name === name) ?? initial,
    undefined,
  );
  const quoted = `'${create.replace(' connection limit -1', '').replaceAll("'", `'\\''`)}'`;
  const target = dropLsn === undefined ? '--time TIME' : `--lsn ${dropLsn} --exclusive`;
  const when = dropLsn === undefined ? ' from a time at which it existed' : '';
  const remedy =
    existing === undefined
      ? `To recover it${when}, run \`pgswarm dump ${cluster} --database ${name} ${target} --accept-data-loss --format custom | pgswarm load ${cluster} - --database ${name}\`. Unlogged tables are recovered empty, which is the only loss that this accepts`
      : `It has ${formatNameList(existing)}. Set spec.postgres.database and spec.postgres.owner accordingly`;
  return `${summarizeMissingDatabase(missing)}. ${remedy}. To start with an empty database instead, run \`pgswarm psql ${cluster} --superuser -- -d template1 -c ${quoted}\``;
}

export const describeLeftoverRoles = (names: readonly string[]): string =>
  `These roles were declared in an earlier cluster file and can still log in: ${names.join(', ')}. Declare them again, or run ALTER ROLE … NOLOGIN. To keep one without declaring it, run ALTER ROLE … RESET pgswarm.given.`;
