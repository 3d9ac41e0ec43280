/** `pgswarm load` with a local file, a directory or standard input. */
import { errorMessage, hasErrorCode } from '../../core/base/errors';
import {
  describeOutdatedColumns,
  recordLoadedColumns,
  truncateNames,
} from '../../core/migration/major-upgrade/recomputation';
import { type Spec } from '../../core/model/spec/spec';
import { pluralize } from '../../core/base/plural';
import { requireConfirmation } from '../confirm';
import { createCommandError } from '../exit';
import { openDumpPath, openDumpStream, withInputContext } from '../load-file/input';
import { loadFile } from '../load-file/load-file';
import { createOperatorClient } from '../load-file/operator-client';
import { type CliPorts } from '../ports';
import { submitRequest } from '../submit-request';
import { formatByteCount } from '../text/quantity-text';
import { type LoadDumpOptions } from './load-options';
import { FileLoadRegistration } from '../load-file/registration';
import { createLoadError } from '../../adapters/postgres/load/client';
import { shellQuote } from '../text/local-file-hints';

const PROGRESS_INTERVAL_MS = 10_000;

export async function loadLocalFile(
  ports: CliPorts,
  spec: Spec,
  path: string,
  options: LoadDumpOptions,
): Promise<void> {
  const { cluster, postgres, roles = [], databases = [] } = spec;
  const { database = postgres.database, replace = false, owner: keepsOwners = true } = options;
  const source = path === '-' ? 'standard input' : path;
  if (replace) {
    const warning = `Database ${database} of cluster ${cluster}, or the databases that ${source} creates, will be replaced. Their sessions will be terminated, and their current contents will be kept for at most a day.`;
    await requireConfirmation(ports, warning, database, options.yes);
  }
  const registration = new FileLoadRegistration(ports, cluster);
  let result = 'failed';
  const outdated: string[] = [];
  try {
    const loaded = await withInputContext(async (context) => {
      const input = await (path === '-'
        ? openDumpStream(process.stdin, context)
        : openDumpPath(path, context));
      await registration.begin(options.wait);
      return await loadFile(
        { ...input, bytes: withProgress(ports, registration, input.bytes) },
        {
          runner: createOperatorClient(ports, spec),
          id: registration.id,
          beforeSwap: async () => {
            await recordOutdatedColumns(ports, cluster, outdated);
            await registration.renew();
          },
          database,
          replace,
          cluster,
          keepsOwners,
          acceptsDataLoss: options.acceptDataLoss === true,
          owner: postgres.owner,
          note: ports.output.note,
          onOutdatedColumns: (names) => outdated.push(...names),
          isDatabaseChosen: options.database !== undefined,
          allowsSuperusers: roles.some(({ name }) => name === 'postgres'),
          fixedLocales: databases.flatMap(({ name, locale }) =>
            locale === undefined ? [] : [name],
          ),
        },
      );
    });
    result = 'completed';
    ports.output.print(
      loaded.length === 0
        ? `Loaded ${source}. It has no tables or functions, so no database was changed.`
        : `Loaded ${source} into ${pluralize(loaded.length, 'database', 'databases')} ${loaded.join(', ')}.`,
    );
  } catch (error) {
    const message = errorMessage(error);
    // A dump of a later section, such as `--section=post-data`, is recognized only by its failure.
    if (hasErrorCode(error, 'MethodUnsuitable') || /relation ".*" does not exist/.test(message)) {
      const advice = describePsqlAlternative(cluster, database, path);
      throw createCommandError('LoadFailed', `Could not load ${source}: ${message}\n${advice}`);
    }
    const remedy = keepsOwners
      ? 'Create the role first, or use --no-owner.'
      : 'A policy or a similar object names the role, so create it first.';
    const hint = /role ".*" does not exist/.test(message) ? `\n${remedy}` : '';
    throw createCommandError('LoadFailed', `Could not load ${source}: ${message}${hint}`);
  } finally {
    await registration.end(`the load of a file by ${ports.user} ${result}`);
  }
}

function describePsqlAlternative(cluster: string, database: string, path: string): string {
  const input = path === '-' ? '' : ` < ${shellQuote(path)}`;
  return `Only a complete dump can be loaded. To run other SQL, which cannot be undone, use psql. First decompress the file, or convert an archive with pg_restore -f, if necessary:
  pgswarm psql ${cluster} -- -d ${shellQuote(database)} -v ON_ERROR_STOP=1${input}`;
}

/** This precedes the swap, so that the columns are reported even if the command is then killed. */
async function recordOutdatedColumns(
  ports: CliPorts,
  cluster: string,
  names: readonly string[],
): Promise<void> {
  if (names.length === 0) return;
  ports.output.note(`Warning: ${describeOutdatedColumns({ count: names.length, names }, cluster)}`);
  await submitRequest(ports, cluster, {
    verb: 'load',
    message: null,
    grant: (state) => recordLoadedColumns(state, truncateNames(names)),
  });
}

async function* withProgress(
  { clock, output, signal }: CliPorts,
  registration: FileLoadRegistration,
  bytes: AsyncIterable<Buffer>,
): AsyncIterable<Buffer> {
  let [total, shownAtMs] = [0, clock.monotonicMs()];
  for await (const chunk of bytes) {
    if (signal.aborted) throw createLoadError('interrupted');
    registration.throwIfCancelled();
    total += chunk.length;
    if (clock.monotonicMs() - shownAtMs >= PROGRESS_INTERVAL_MS) {
      shownAtMs = clock.monotonicMs();
      output.note(`${formatByteCount(total)} loaded`);
    }
    yield chunk;
  }
}
