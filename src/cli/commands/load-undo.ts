/** `pgswarm load --undo` and `--discard-previous`. */
import { runSql, type ClientRunner } from '../../adapters/postgres/load/client';
import { listPreviousDatabases, undoLoad } from '../../adapters/postgres/load/staged-load';
import { ADMIN_DATABASE } from '../../adapters/postgres/load/staging';
import { type PreviousDatabase } from '../../core/dump-file/previous';
import { buildDropDatabaseSql } from '../../core/dump-file/sql';
import { readActiveSpec } from '../cluster';
import { requireConfirmation } from '../confirm';
import { createCommandError, EXIT_SUCCESS, type ExitCode } from '../exit';
import { createOperatorClient } from '../load-file/operator-client';
import { FileLoadRegistration } from '../load-file/registration';
import { type CliPorts } from '../ports';
import { type LoadDumpOptions } from './load';

/** `name` selects one previous database. By default, `--undo` takes the newest. */
export async function run(
  ports: CliPorts,
  cluster: string,
  name: string | undefined,
  options: LoadDumpOptions,
): Promise<ExitCode> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  const runner = createOperatorClient(ports, spec);
  const kept = await selectPrevious(runner, name, options.database ?? spec.postgres.database);
  const [newest] = kept;
  const names = kept.map((each) => each.name);
  const isUndo = options.undo === true;
  if (options.yes !== true) {
    const warning = isUndo
      ? `Database ${newest.formerName} will return to its contents of ${new Date(newest.replacedAtMs).toISOString()}. Its sessions will be terminated, and its current contents will be kept for at most a day.`
      : `The previous contents of database ${newest.formerName} will be lost: ${names.join(', ')}.`;
    await requireConfirmation(ports, { warning, expectedInput: newest.formerName });
  }
  const registration = new FileLoadRegistration(ports, cluster);
  const action = isUndo ? `undo the load of ${newest.formerName}` : `discard ${names.join(', ')}`;
  let result = 'failed';
  try {
    await registration.begin(options.wait, `${ports.user} requested to ${action}`);
    if (isUndo) {
      await undoLoad(newest, {
        ...{ runner, id: registration.id, owner: spec.postgres.owner, note: ports.output.note },
        beforeSwap: async () => await registration.renew(),
      });
    } else await runSql(runner, ADMIN_DATABASE, names.map(buildDropDatabaseSql).join('\n'));
    result = 'completed';
  } finally {
    await registration.end(`the request to ${action} ${result}`);
  }
  ports.output.print(
    isUndo
      ? `Database ${newest.formerName} has its previous contents again.`
      : `Dropped ${names.join(', ')}.`,
  );
  return EXIT_SUCCESS;
}

/** Returns the newest first. */
async function selectPrevious(
  runner: ClientRunner,
  name: string | undefined,
  database: string,
): Promise<readonly [PreviousDatabase, ...PreviousDatabase[]]> {
  const all = await listPreviousDatabases(runner);
  const [newest, ...older] = all
    .filter((each) => (name === undefined ? each.formerName === database : each.name === name))
    .toReversed();
  if (newest !== undefined) return [newest, ...older];
  const others = all.map((each) => `${each.name} (${each.formerName})`).join(', ') || 'none';
  const text = `No previous contents of ${name ?? database} are kept. Previous databases: ${others}.`;
  throw createCommandError('DatabaseUnknown', text);
}
