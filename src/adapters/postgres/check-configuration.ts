/**
 * Validates configuration before it is applied. A server that reloads an invalid file keeps its old
 * settings, but would fail to restart after a crash.
 */
import { copyFile, mkdir, rm } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { writeFileDurably } from './durable-files';
import { type LocalConnection } from './local-connection';
import { parseLogLine } from './log-line';
import { runProgram } from './programs';
import { HBA_ERRORS_SQL } from './sql';

const QUERY_MAX_MS = 5000;
const MEGABYTE = 1024 * 1024;
/** A runtime-computed parameter. Querying it makes PostgreSQL load the preload libraries. */
const COMPUTED_PARAMETER = 'shared_memory_size';
/**
 * Maps each per-session preload parameter to the prefix that PostgreSQL adds to library names that
 * have no path (see `load_libraries` in miscinit.c).
 */
const SESSION_LIBRARIES = {
  session_preload_libraries: '',
  local_preload_libraries: '$libdir/plugins/',
};
/** The files that PostgreSQL reads from the data directory before it allocates shared memory. */
const STARTUP_FILES: readonly string[] = ['PG_VERSION', join('global', 'pg_control')];

/**
 * Throws if PostgreSQL rejects the settings. When asked for a runtime-computed parameter, `postgres
 * -C` runs the startup sequence, including loading `shared_preload_libraries`, but exits before
 * allocating shared memory. The check uses a scratch directory because the data directory may be in
 * use.
 */
export async function checkSettings(
  text: string,
  options: { directory: string; runDirectory: string; binDirectory: string },
): Promise<void> {
  const { directory, runDirectory, binDirectory } = options;
  const scratch = join(runDirectory, 'dry-start');
  const candidate = join(scratch, 'candidate.conf');
  await rm(scratch, { recursive: true, force: true });
  await mkdir(join(scratch, 'global'), { recursive: true, mode: 0o700 });
  for (const file of STARTUP_FILES) await copyFile(join(directory, file), join(scratch, file));
  await writeFileDurably(join(scratch, 'postgresql.auto.conf'), '');
  await writeFileDurably(candidate, text);
  const messages: string[] = [];
  const onLine = (line: string): void => {
    const parsed = parseLogLine(line);
    if (parsed.kind === 'message') messages.push(parsed.entry.message);
  };
  const readParameter = async (name: string, ...more: readonly string[]): Promise<string> => {
    const postgresArguments = [
      '-D',
      scratch,
      '-c',
      `config_file=${candidate}`,
      ...more,
      '-C',
      name,
    ];
    return (await runProgram('postgres', postgresArguments, { binDirectory, onLine })).trim();
  };
  try {
    requireMemory(Number(await readParameter(COMPUTED_PARAMETER)));
    const libraries = await sessionLibraries(text, readParameter);
    if (libraries !== null) {
      await readParameter(COMPUTED_PARAMETER, '-c', `shared_preload_libraries=${libraries}`);
    }
  } catch (error) {
    if (!(error instanceof OperatingError) || error.code !== 'ProgramFailed') throw error;
    // Errors raised before logging is initialized have no log prefix.
    const detail = messages.length === 0 ? errorMessage(error) : messages.join('; ');
    throw settingsError(detail.replaceAll(candidate, 'the settings'), error);
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/**
 * Returns the per-session preload libraries as a `shared_preload_libraries` value, or null if there
 * are none. They must be checked separately, because if such a library is missing, the server
 * starts but every login fails.
 */
async function sessionLibraries(
  text: string,
  readParameter: (name: string) => Promise<string>,
): Promise<string | null> {
  const lists: string[] = [];
  for (const [name, directory] of Object.entries(SESSION_LIBRARIES)) {
    if (!text.includes(`\n${name} = `)) continue;
    const names = (await readParameter(name))
      .split(',')
      .map((each) => each.trim().replaceAll('"', ''));
    const paths = names.map((each) => (each.includes('/') ? each : `${directory}${each}`));
    lists.push(...paths.filter((each) => each !== directory));
  }
  return lists.length === 0 ? null : lists.join(',');
}

function requireMemory(megabytes: number): void {
  const all = Math.floor(totalmem() / MEGABYTE);
  if (megabytes <= all) return;
  throw settingsError(
    `PostgreSQL would need ${megabytes} MB of shared memory, but the node has only ${all} MB of memory`,
  );
}

const settingsError = (detail: string, cause?: unknown): OperatingError =>
  new OperatingError(
    'refused',
    'ParameterRefused',
    `could not apply the new PostgreSQL settings: ${detail} (the previous settings were kept; fix spec.postgres.parameters)`,
    cause,
  );

/** Makes the running server parse `pg_hba.conf`, and throws an error listing any invalid lines. */
export async function checkHba(connection: LocalConnection): Promise<void> {
  const errors = await connection.query<{ line: string; error: string }>(HBA_ERRORS_SQL, {
    timeoutMs: QUERY_MAX_MS,
  });
  if (errors.length === 0) return;
  const detail = errors.map(({ line, error }) => `${line}: ${error}`).join('; ');
  const message = `could not update pg_hba.conf: ${detail} (the previous rules were kept; fix spec.postgres.hba)`;
  throw new OperatingError('refused', 'HbaRefused', message);
}
