/** Runs psql and pg_restore against the primary as a superuser. */
import { Readable } from 'node:stream';
import { OperatingError } from '../../../core/base/errors';
import { type Reason } from '../../../core/base/reasons';

export interface ClientCommand {
  /** A shell script. libpq's environment variables select the primary and the database. */
  readonly script: string;
  readonly database: string;
  readonly input: Readable;
}

export interface ClientResult {
  readonly code: number;
  readonly stdout: string;
  /** The end of the error output. */
  readonly stderr: string;
}

export type ClientRunner = (command: ClientCommand) => Promise<ClientResult>;

export const createLoadError = (problem: string, code: Reason = 'LoadFailed'): Error =>
  new OperatingError('refused', code, problem);

/** The command adds how to run such input with psql. */
export const createUnsupportedInputError = (problem: string): Error =>
  createLoadError(problem, 'MethodUnsuitable');

export const createDataOnlyError = (): Error =>
  createUnsupportedInputError('it has data without the schema');

/** Runs standard input. With a key, psql starts in restricted mode. */
export const buildPsqlCommand = (restrictKey: string | null = null): string =>
  `psql -X -q -At -v ON_ERROR_STOP=1${restrictKey === null ? '' : ` -c '\\restrict ${restrictKey}'`} -f -`;

/** Returns the standard output. If reading `input` fails, that error takes precedence. */
export async function runClient(
  runner: ClientRunner,
  { script, database }: Omit<ClientCommand, 'input'>,
  source: AsyncIterable<Buffer> | Iterable<Buffer>,
): Promise<string> {
  const failures: unknown[] = [];
  // End the input after a failure, because the program would otherwise wait for more.
  async function* guarded(): AsyncIterable<Buffer> {
    try {
      yield* source;
    } catch (error) {
      failures.push(error);
    }
  }
  const input = Readable.from(guarded(), { objectMode: false });
  const { code, stdout, stderr } = await runner({ script, database, input }).finally(() =>
    input.destroy(),
  );
  if (failures.length > 0) throw failures[0];
  if (code === 0) return stdout;
  throw createLoadError(stderr.trim() || `the program exited with status ${code}`);
}

export const runSql = async (
  runner: ClientRunner,
  database: string,
  sql: string,
): Promise<string> =>
  await runClient(runner, { script: `PGCLIENTENCODING=UTF8 ${buildPsqlCommand()}`, database }, [
    Buffer.from(`set search_path = pg_catalog; set client_min_messages = warning;\n${sql};\n`),
  ]);

export const buildJsonQuery = (sql: string): string =>
  `select coalesce(json_agg(q), '[]') from (${sql}) q`;

export const queryRows = async <Row>(
  runner: ClientRunner,
  database: string,
  sql: string,
): Promise<readonly Row[]> =>
  JSON.parse(await runSql(runner, database, buildJsonQuery(sql))) as Row[];
