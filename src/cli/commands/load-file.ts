/** `pgswarm load` with a local file, a directory or standard input. */
import { randomBytes } from 'node:crypto';
import { errorMessage } from '../../core/errors';
import { type Spec } from '../../core/spec/spec';
import { requireConfirmation } from '../confirm';
import { EXIT_SUCCESS, createCommandError, type ExitCode } from '../exit';
import { openDumpPath, openDumpStream } from '../load-file/input';
import { loadFile } from '../load-file/load-file';
import { createOperatorClient } from '../load-file/operator-client';
import { type CliPorts } from '../ports';
import { formatByteCount } from '../text/quantity-text';
import { type LoadDumpOptions } from './load';
import { FileLoadRegistration } from '../load-file/registration';
import { createLoadError } from '../../adapters/postgres/load/client';

const PROGRESS_INTERVAL_MS = 10_000;

export async function loadLocalFile(
  ports: CliPorts,
  spec: Spec,
  path: string,
  options: LoadDumpOptions,
): Promise<ExitCode> {
  const { cluster, postgres, roles = [] } = spec;
  const { database = postgres.database, replace = false, owner: keepsOwners = true } = options;
  const source = path === '-' ? 'standard input' : path;
  if (replace && options.yes !== true) {
    const warning = `Database ${database} of cluster ${cluster}, or the databases that ${source} creates, will be replaced. Their sessions will be terminated, and their current contents will be lost.`;
    await requireConfirmation(ports, { warning, expectedInput: database });
  }
  const id = `${ports.now().getTime().toString(36)}${randomBytes(2).toString('hex')}`;
  const registration = new FileLoadRegistration(ports, cluster, id);
  let result = 'failed';
  try {
    const input = await (path === '-' ? openDumpStream(process.stdin) : openDumpPath(path));
    await registration.begin(options.wait);
    const loaded = await loadFile(
      { ...input, bytes: withProgress(ports, registration, input.bytes) },
      {
        runner: createOperatorClient(ports, spec),
        id,
        beforeSwap: async () => await registration.renew(),
        ...{ database, replace, keepsOwners, owner: postgres.owner, note: ports.output.note },
        isDatabaseChosen: options.database !== undefined,
        allowsSuperusers: roles.some(({ name }) => name === 'postgres'),
      },
    );
    result = 'completed';
    ports.output.print(
      loaded.length === 0
        ? `Loaded ${source}. It has no tables or functions, so no database was changed.`
        : `Loaded ${source} into ${loaded.length === 1 ? 'database' : 'databases'} ${loaded.join(', ')}.`,
    );
    return EXIT_SUCCESS;
  } catch (error) {
    const message = errorMessage(error);
    const hint = /role ".*" does not exist/.test(message)
      ? '\nCreate the role first, or use --no-owner.'
      : '';
    throw createCommandError('LoadFailed', `Could not load ${source}: ${message}${hint}`);
  } finally {
    await registration.end(`the load of a file by ${ports.user} ${result}`);
  }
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
