/** `pgswarm load`: loads a dump backup or a local file into the running primary. */
import { existsSync } from 'node:fs';
import { mayOmitDump } from '../../core/backups/backup';
import {
  describeDumpLoad,
  describeLogicalReplicationLoadBlocker,
  describeUnloggedDataLoss,
} from '../../core/backups/load';
import { type DumpLoadRequest } from '../../core/model/types/backup';
import { isBackupId } from '../../core/backups/names';
import { describeOutdatedColumns } from '../../core/migration/major-upgrade/recomputation';
import { type ClusterView } from '../../core/model/situation';
import { type Spec } from '../../core/model/spec/spec';
import { type BackupStatus, type ClusterStatus } from '../../core/reporting/status';
import { readActiveSpec } from '../cluster';
import { requireConfirmation } from '../confirm';
import { createCommandError } from '../exit';
import { loadClusterWithReports } from '../operator/leader';
import { describeUnlistedBackups } from '../text/unlisted-backups';
import { type CliPorts } from '../ports';
import { assertHasPrimary, assertNoConflict } from '../submit-request';
import { loadLocalFile } from './load-file';
import { PROTOCOL_0_6_0 } from '../../core/model/protocol';
import { type LoadDumpOptions } from './load-options';
import { cancelTask, requireTaskResult, submitTask, waitForTask } from '../tasks';

export { run as runOnPrevious } from './load-undo';

export async function run(
  ports: CliPorts,
  cluster: string,
  backup: string,
  options: LoadDumpOptions,
): Promise<void> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  const database = options.database ?? spec.postgres.database;
  const { status, view } = await loadClusterWithReports(ports, cluster);
  if (status.backups.every(({ id }) => id !== backup) && (backup === '-' || existsSync(backup))) {
    assertHasPrimary(view.state);
    assertNoConflict(view.state, { kind: 'fileLoad' });
    return loadLocalFile(ports, spec, backup, options);
  }
  if (options.owner === false) {
    throw createCommandError('MethodUnsuitable', '--no-owner applies only to files.');
  }
  const dump = requireDump(status, backup, view);
  assertNoSubscriptions(spec, database);
  const replace = options.replace ?? false;
  // Only the primary has the manifest of a dump that its report omits.
  const isLeftToPrimary =
    dump === null && (view.primary?.lastReport?.protocol ?? 1) >= PROTOCOL_0_6_0;
  const unloggedLoss = isLeftToPrimary
    ? null
    : describeUnloggedDataLoss(dump ?? { id: backup }, { database, replace });
  if (unloggedLoss !== null && options.acceptDataLoss !== true) {
    throw createCommandError(
      'LoadFailed',
      `${unloggedLoss} To load it anyway, add --accept-data-loss.`,
    );
  }
  if (unloggedLoss !== null) ports.output.note(`Warning: ${unloggedLoss}`);
  const loss = replace
    ? ' The existing database will be replaced, its sessions will be terminated, and all changes made since the dump will be lost unless you use --undo within a day.'
    : '';
  const warning = `This will load ${describeDumpLoad({ database, backup })} into the primary (${status.primary ?? ''}) of cluster ${cluster}.${loss}`;
  await requireConfirmation(ports, warning, database, options.yes);
  const request: DumpLoadRequest = {
    backup,
    database,
    replace,
    requiresAllRows: isLeftToPrimary && options.acceptDataLoss !== true,
    by: ports.user,
    at: ports.now().toISOString(),
  };
  const ended = await waitForTask(
    ports,
    await submitTask(ports, cluster, request),
    'load',
    options,
  );
  const { problem, server, outdatedColumns } = requireTaskResult(ended, 'load');
  if (problem !== null) throw createCommandError('LoadFailed', problem);
  ports.output.print(`Loaded ${describeDumpLoad(request)} on ${server}.`);
  if (outdatedColumns !== undefined) {
    ports.output.note(`Warning: ${describeOutdatedColumns(outdatedColumns, cluster)}`);
  }
}

/** Returns null if the dump may be too old for the primary's report. */
function requireDump(
  { cluster, backups, earlierBackups = [], primary }: ClusterStatus,
  id: string,
  view: ClusterView,
): Pick<BackupStatus, 'id' | 'omittedUnlogged'> | null {
  const found = [...backups, ...earlierBackups].find((each) => each.id === id);
  if (found === undefined) {
    const report = view.primary?.lastReport;
    const lists = [report?.backups ?? [], report?.majorUpgrade?.earlierBackups ?? []];
    // The primary refuses the load if it has no such dump.
    if (isBackupId(id) && lists.some((each) => mayOmitDump(each, id))) return null;
    const unlisted = describeUnlistedBackups(view);
    const missing = unlisted === null ? 'does not exist' : `was not found, but ${unlisted}`;
    const text = isBackupId(id)
      ? `Backup ${id} ${missing}. See: pgswarm backups ${cluster}`
      : `File ${id} does not exist.`;
    throw createCommandError('BackupUnknown', text);
  }
  if (found.method !== 'dump') {
    const sentence = `Cannot load ${id}: it is a ${found.method} backup of the whole server, not a dump. Use pgswarm restore, or take a dump with: pgswarm backup ${cluster} --method dump`;
    throw createCommandError('MethodUnsuitable', sentence);
  }
  // The primary downloads a dump that only the off-site store has.
  if (primary === null || found.on.includes(primary) || found.on.length === 0) return found;
  const hint =
    'problem' in found
      ? describeMissingCopy(cluster, found)
      : 'First promote a server that has a copy.';
  const location = `${id} is stored on ${found.on.join(', ')} but not on the primary ${primary}`;
  throw createCommandError('BackupElsewhere', `Could not load the dump: ${location}. ${hint}`);
}

const describeMissingCopy = (cluster: string, { problem, isUnverified }: BackupStatus): string =>
  problem === null && isUnverified !== true
    ? `Verified dumps are copied to the primary automatically. Try again later, or check for copy failures with: pgswarm status ${cluster}`
    : `The dump will not be copied to the primary because it ${problem === null ? 'has not been verified' : `failed verification ${problem}`}. Take a new dump with: pgswarm backup ${cluster} --method dump. To load the existing dump anyway, first promote a server that has a copy.`;

/**
 * Throws if the spec declares a subscription for the database, even if the database does not exist
 * yet. The subscription would copy rows into the database during the load.
 */
function assertNoSubscriptions({ subscriptions = [] }: Spec, database: string): void {
  const names = subscriptions.filter((each) => each.database === database).map(({ name }) => name);
  const obstacle = describeLogicalReplicationLoadBlocker(database, names, []);
  if (obstacle !== null) throw createCommandError('DatabaseReplicated', obstacle);
}

export const cancel = (ports: CliPorts, cluster: string): Promise<void> =>
  cancelTask(ports, cluster, 'load');
