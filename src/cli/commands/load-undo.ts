/** `pgswarm load --undo` and `--discard-previous`. */
import { runSql, type ClientRunner } from '../../adapters/postgres/load/client';
import { listPreviousDatabases, undoLoad } from '../../adapters/postgres/load/staged-load';
import { ADMIN_DATABASE } from '../../adapters/postgres/load/staging';
import {
  type PreviousDatabase,
  selectPreviousDatabases,
} from '../../core/databases/dump-file/previous';
import { buildDropDatabaseSql } from '../../core/databases/dump-file/sql';
import {
  isRecomputed,
  withdrawRecomputation,
} from '../../core/migration/major-upgrade/recomputation';
import { readActiveSpec, readState } from '../cluster';
import { requireConfirmation } from '../confirm';
import { createCommandError } from '../exit';
import { createOperatorClient } from '../load-file/operator-client';
import { FileLoadRegistration } from '../load-file/registration';
import { type CliPorts } from '../ports';
import { submitRequest } from '../submit-request';
import { type LoadDumpOptions } from './load-options';

/** `name` is that of a previous database. */
export async function run(
  ports: CliPorts,
  cluster: string,
  name: string | undefined,
  options: LoadDumpOptions,
): Promise<void> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  const runner = createOperatorClient(ports, spec);
  const kept = await selectPrevious(runner, name, options);
  const [first] = kept;
  const databases = [...new Set(kept.map(({ formerName }) => formerName))].join(', ');
  const names = kept.map((each) => each.name);
  const isUndo = options.undo === true;
  if (options.yes !== true) {
    const warning = isUndo
      ? `The contents of ${databases} will return to those of ${new Date(first.replacedAtMs).toISOString()}. Sessions will be terminated, and the current contents will be kept for at most a day.`
      : `The previous contents of ${databases} will be lost: ${names.join(', ')}.`;
    await requireConfirmation(ports, warning, first.formerName);
  }
  const registration = new FileLoadRegistration(ports, cluster);
  const action = isUndo ? `undo the load of ${databases}` : `discard ${names.join(', ')}`;
  let result = 'failed';
  try {
    await registration.begin(options.wait, `${ports.user} requested to ${action}`);
    if (isUndo) {
      await undoLoad(kept, {
        runner,
        cluster,
        id: registration.id,
        owner: spec.postgres.owner,
        note: ports.output.note,
        beforeSwap: async () => {
          await reopenRecomputation(ports, cluster);
          await registration.renew();
        },
      });
    } else await runSql(runner, ADMIN_DATABASE, names.map(buildDropDatabaseSql).join('\n'));
    result = 'completed';
  } finally {
    await registration.end(`the request to ${action} ${result}`);
  }
  ports.output.print(
    isUndo
      ? kept
          .map(({ formerName }) => `Database ${formerName} has its previous contents again.`)
          .join('\n')
      : `Dropped the previous contents of ${databases}: ${names.join(', ')}.`,
  );
}

/** A user who has recomputed the values of an earlier major version may have left out these databases. */
async function reopenRecomputation(ports: CliPorts, cluster: string): Promise<void> {
  const state = await readState(ports.connect().store, cluster);
  if (state === null || !isRecomputed(state.value)) return;
  await submitRequest(ports, cluster, {
    verb: 'load',
    message: null,
    grant: withdrawRecomputation,
  });
  ports.output.note(
    `Warning: the previous contents can have search values of an earlier major version. Recompute them, and then run: pgswarm major-upgrade ${cluster} --recomputed`,
  );
}

async function selectPrevious(
  runner: ClientRunner,
  name: string | undefined,
  { database, undo }: LoadDumpOptions,
): Promise<readonly [PreviousDatabase, ...PreviousDatabase[]]> {
  const all = await listPreviousDatabases(runner);
  const [first, ...rest] = selectPreviousDatabases(all, { name, database, isUndo: undo === true });
  if (first !== undefined) return [first, ...rest];
  const others = all.map((each) => `${each.name} (${each.formerName})`).join(', ') || 'none';
  const wanted = name ?? database ?? (all.length === 0 ? 'any database' : null);
  const problem =
    wanted === null
      ? 'Several loads have replaced different databases. Name a previous database, or use --database'
      : `No previous contents of ${wanted} are kept`;
  const text = `${problem}. Previous databases: ${others}.`;
  throw createCommandError('DatabaseUnknown', text);
}
