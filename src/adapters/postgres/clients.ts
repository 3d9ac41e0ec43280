/** Runs PostgreSQL client programs: psql, pg_dump, pg_restore and pg_amcheck. */
import { buildSessionOptions } from '../../core/postgres/session';
import { detectPostgresMajorVersion } from './new-data-directory';
import { runProgram, type ProgramOptions } from './programs';
import { type LocalPostgresAddress } from './local-connection';

export interface ClientProgramOptions extends ProgramOptions {
  /** Session parameters, by name. */
  readonly settings?: Readonly<Record<string, string>>;
  /** The kind of session. Set this to `user` if the program connects as a non-superuser role. */
  readonly kind?: 'program' | 'user';
  readonly password?: string;
}

/** Arguments for connecting over the Unix socket, by default as the superuser. */
export const localConnectionArguments = (
  { socketDirectory, port }: LocalPostgresAddress,
  user = 'postgres',
): readonly string[] => [
  `--host=${socketDirectory}`,
  `--port=${port}`,
  `--username=${user}`,
  '--no-password',
];

export async function runPostgresClient(
  name: string,
  programArguments: readonly string[],
  { settings, kind = 'program', password, ...options }: ClientProgramOptions,
): Promise<string> {
  const version = await detectPostgresMajorVersion(options.binDirectory);
  const variables = {
    ...options.variables,
    PGOPTIONS: buildSessionOptions(kind, version, settings),
    ...(password === undefined ? {} : { PGPASSWORD: password }),
  };
  return await runProgram(name, programArguments, { ...options, variables });
}
