/** Runs PostgreSQL client programs: psql, pg_dump, pg_restore and pg_amcheck. */
import { sessionOptions } from '../../core/postgres/session';
import { majorVersion } from './new-data-directory';
import { runProgram, type ProgramOptions } from './programs';

export interface ClientOptions extends ProgramOptions {
  /** Session parameters, by name. */
  readonly settings?: Readonly<Record<string, string>>;
  /** Use `user` if the program does not connect as a superuser. */
  readonly kind?: 'program' | 'user';
  readonly password?: string;
}

export async function runPostgresClient(
  name: string,
  programArguments: readonly string[],
  { settings, kind = 'program', password, ...options }: ClientOptions,
): Promise<string> {
  const version = await majorVersion(options.binDirectory);
  const variables = {
    PGOPTIONS: sessionOptions(kind, version, settings),
    ...(password === undefined ? {} : { PGPASSWORD: password }),
  };
  return await runProgram(name, programArguments, { ...options, variables });
}
