/**
 * `pgswarm restore`: performs in-place point-in-time recovery. The restore can be undone until the
 * user accepts the result.
 */
import { type Reason } from '../../core/base/reasons';
import { hasNoDataDirectory } from '../../core/swarm/servers/lost-volume';
import { describeRecoveryTarget } from '../../core/backups/restore/target';
import {
  type RestoreProgress,
  type RestoreTarget,
  type RestoreTask,
} from '../../core/model/types/restore';
import { type ClusterState } from '../../core/model/state';
import { describeUnusableData } from '../../core/availability/failover/unusable-data';
import { type ServerView } from '../../core/model/situation';
import {
  recordRestoreDecision,
  recordRestoreRequest,
} from '../../core/reconcile/transitions/restore';
import { loadCluster, readSpec, type LoadedCluster } from '../cluster';
import { requireConfirmation } from '../confirm';
import { createCommandError } from '../exit';
import { loadClusterWithReports } from '../operator/leader';
import { type CliPorts } from '../ports';
import { assertHasPrimary, submitRequest } from '../submit-request';
import { parseRecoveryTargetOptions } from '../restore-target';
import { describeOmittedLosses } from '../text/data-loss-text';
import { type BlockingProblem, waitForOperation } from '../wait';
import { startPreview, type PreviewCommandOptions } from './preview';
import { findCancellation } from '../../core/reconcile/transitions/cancellation';
import { describeIncompleteImport } from '../../core/model/import-task';
import { buildInspectCommand } from '../../core/reconcile/transitions/inherited-passwords';
import { cancelTask } from '../tasks';

export interface RestoreOptions extends PreviewCommandOptions {
  readonly accept?: boolean;
  readonly undo?: boolean;
  readonly yes?: boolean;
  readonly preview?: boolean;
  readonly endPreview?: boolean;
}

export async function restore(
  ports: CliPorts,
  cluster: string,
  options: RestoreOptions,
): Promise<void> {
  await readSpec(ports.connect().store, cluster);
  if (options.accept === true && options.undo === true) {
    throw createCommandError('TargetInvalid', '--accept and --undo cannot be used together.');
  }
  if (options.database !== undefined && options.beforeDrop === undefined) {
    const text = '--database requires --before-drop, because a restore affects all databases.';
    throw createCommandError('TargetInvalid', text);
  }
  if (options.endPreview === true) return cancelTask(ports, cluster, 'preview');
  if (options.preview === true) return startPreview(ports, cluster, options);
  if (options.accept === true) return accept(ports, cluster, options);
  if (options.undo === true) return undo(ports, cluster, options);
  return startRestore(ports, cluster, options);
}

async function startRestore(
  ports: CliPorts,
  cluster: string,
  options: RestoreOptions,
): Promise<void> {
  const { output } = ports;
  const { backup, yes, wait } = options;
  const { spec } = (await readSpec(ports.connect().store, cluster)).value;
  const target = parseRecoveryTargetOptions(ports, options, spec.postgres.database);
  if (spec.sharedStorage !== undefined) {
    const text = `Cannot restore ${cluster} in place: on shared storage, a failover could expose the restored data before you accept it. Create a new cluster from the backup instead (spec.bootstrap.restore).`;
    throw createCommandError('SharedStorage', text);
  }
  const warning = `PostgreSQL will be stopped on all servers in ${cluster}. Applications will be unable to write until you accept or undo the restore. The current data will be kept in the meantime.`;
  await requireConfirmation(ports, warning, cluster, yes);
  const by = ports.user;
  const { after } = await submitRequest(ports, cluster, {
    verb: 'restore',
    message: `${by} requested a restore to ${describeRecoveryTarget(target)}`,
    operation: { kind: 'restore' },
    grant: (state) => {
      assertCanRestore(state);
      return recordRestoreRequest(state, {
        target,
        backup: backup ?? null,
        by,
        at: ports.now().toISOString(),
      });
    },
  });
  const id = after.restore?.wanted?.id;
  await waitForOperation(ports, {
    cluster,
    seconds: wait,
    goalDescription: `${cluster} to be restored`,
    isReached: ({ view: { state, servers } }) => {
      const server = servers.find(({ name }) => name === state.restore?.server);
      // The report can still describe the previous recovery target.
      const restored = server?.report?.restored;
      return (
        state.restore?.current?.id === id && restored?.id === id && restored?.state === 'reached'
      );
    },
    refused: ({ view }) => findRestoreFailure(view, id, target),
  });
  output.print(
    `Restored ${cluster} to ${describeRecoveryTarget(target)}. Applications cannot connect until you accept or undo the restore.`,
  );
  const { view } = await loadCluster(ports, cluster);
  const restored = view.servers.flatMap(({ report }) => report?.restored ?? []);
  for (const { remark } of restored) if (remark !== undefined) output.print(`Note: ${remark}.`);
  for (const note of describeOmittedLosses(view.state.losses, target)) output.print(note);
  output.print(`Inspect: ${buildInspectCommand(view.state)}`);
  const incomplete = describeIncompleteImport(view.state, restored[0] ?? { lsn: null });
  output.print(
    incomplete === null
      ? `Accept:  pgswarm restore ${cluster} --accept`
      : `The restore cannot be accepted: ${incomplete}.`,
  );
  output.print(`Undo:    pgswarm restore ${cluster} --undo`);
}

function findRestoreFailure(
  { state, servers }: LoadedCluster['view'],
  id: string | undefined,
  target: RestoreTarget,
): BlockingProblem | null {
  const { cluster, restore, lastRestore } = state;
  if (lastRestore?.outcome === 'refused' && lastRestore.id === id) {
    const hint = servers.some(
      ({ report }) => report?.majorUpgrade?.earlierBackups?.[0] !== undefined,
    )
      ? `. For a target from before a major upgrade, restore into a new cluster. See: pgswarm backups ${cluster}`
      : '';
    return { reason: 'TargetUnreachable', message: lastRestore.message + hint };
  }
  if (restore === null || ![restore.wanted, restore.current].some((each) => each?.id === id)) {
    const because = findCancellation(state, 'restore', id ?? '');
    const message =
      because === null
        ? `the restore was undone, replaced or discarded. See: pgswarm events ${cluster}`
        : `the restore was cancelled, because ${because}`;
    return { reason: 'RestoreDiscarded', message };
  }
  const restored = servers.find(({ name }) => name === restore.server)?.report?.restored;
  if (restored?.state !== 'ended' || restored.id !== id) return null;
  const message = `${describeMissedTarget(restored, target)}. Try a different recovery target, or undo the restore with: pgswarm restore ${cluster} --undo`;
  return { reason: 'TargetMissed', message };
}

const describeMissedTarget = ({ remark, lsn }: RestoreProgress, target: RestoreTarget): string =>
  remark ??
  `recovery reached the end of the WAL at ${lsn ?? '?'} without finding the recovery target (${describeRecoveryTarget(target)})`;

async function accept(
  ports: CliPorts,
  cluster: string,
  { yes, wait }: RestoreOptions,
): Promise<void> {
  const warning = `The data that ${cluster} contained before the restore will be deleted from all servers. Archived WAL and backups will be kept.`;
  await requireConfirmation(ports, warning, cluster, yes);
  const { view } = await loadClusterWithReports(ports, cluster);
  const server = view.servers.find(({ name }) => name === view.state.restore?.server);
  const progress = server?.report?.restored ?? null;
  const { after } = await submitRequest(ports, cluster, {
    verb: 'restore',
    message: `${ports.user} accepted the restore`,
    grant: (state) => {
      assertRestored(state);
      if (progress?.state !== 'reached' || progress.id !== state.restore?.current?.id) {
        const sentence = `Cannot accept the restore: the recovery target has not been reached. See: pgswarm why ${cluster}`;
        throw createCommandError('NotRestored', sentence);
      }
      const incomplete = describeIncompleteImport(state, progress);
      if (incomplete !== null) {
        const sentence = `Cannot accept the restore: ${incomplete}. Choose a later recovery target, or run: pgswarm restore ${cluster} --undo`;
        throw createCommandError('BeforeCutover', sentence);
      }
      return recordRestoreDecision(state, 'accept');
    },
  });
  await waitForRestoreEnd(ports, after, 'accepted', wait);
  ports.output.print(
    `Restore accepted: ${cluster} is running with the restored data. See: pgswarm status ${cluster}`,
  );
  for (const { name } of view.servers.filter(({ volume }) => volume?.kind === 'empty')) {
    ports.output.print(
      `${name} has no data, and synchronous commits may wait for it. Run: pgswarm reclone ${cluster} ${name}`,
    );
  }
}

async function undo(ports: CliPorts, cluster: string, { wait }: RestoreOptions): Promise<void> {
  const { before, after } = await submitRequest(ports, cluster, {
    verb: 'restore',
    message: `${ports.user} undid the restore`,
    grant: (state) => {
      if (state.restore?.decision === 'accepted') {
        throw createCommandError(
          'RestoreAccepted',
          'Cannot undo the restore: it has already been accepted.',
        );
      }
      return recordRestoreDecision(state, 'undo');
    },
  });
  if (before.restore === null) {
    ports.output.print(`Cluster ${cluster} has no restore to undo.`);
    return;
  }
  if (after.restore === null) {
    ports.output.print(`Restore undone: it had not begun, so ${cluster} is unchanged.`);
    return;
  }
  await waitForRestoreEnd(ports, after, 'undone', wait);
  const result = hasNoData((await loadCluster(ports, cluster)).view)
    ? 'has no data, as before the restore'
    : 'is running with its previous data';
  ports.output.print(`Restore undone: ${cluster} ${result}.`);
}

/** Waits until the restore has ended with this outcome and the primary accepts writes again. */
async function waitForRestoreEnd(
  ports: CliPorts,
  { cluster, restore }: ClusterState,
  outcome: 'accepted' | 'undone',
  seconds: number,
): Promise<void> {
  const hasOutcome = ({ lastRestore }: ClusterState): boolean =>
    lastRestore?.outcome === outcome && lastRestore.id === restore?.current?.id;
  const message = `the restore was not ${outcome}, because the decision was replaced or discarded. See: pgswarm events ${cluster}`;
  await waitForOperation(ports, {
    cluster,
    seconds,
    goalDescription: `${cluster} to accept writes`,
    isReached: ({ view }) =>
      view.state.restore === null &&
      hasOutcome(view.state) &&
      (view.primary?.asPrimary != null || (outcome === 'undone' && hasNoData(view))),
    refused: ({ view: { state, servers } }) => {
      if (state.restore !== null) return null;
      if (!hasOutcome(state)) return { reason: 'RestoreDiscarded', message };
      const usable = servers.filter(
        ({ name, volume }) => !state.fenced.includes(name) && !hasNoDataDirectory(volume),
      );
      const problems = usable.flatMap((server) => findStartProblem(server) ?? []);
      const [problem] = problems;
      return problem === undefined || problems.length < usable.length
        ? null
        : {
            ...problem,
            message: `the restore was ${outcome}, but no server can start: ${problem.message}`,
          };
    },
  });
}

const hasNoData = ({ servers }: LoadedCluster['view']): boolean =>
  servers.every(({ volume }) => hasNoDataDirectory(volume));

const UNSTARTABLE: readonly Reason[] = ['RecoveryImpossible', 'ControlDataUnreadable'];

function findStartProblem(server: ServerView): BlockingProblem | null {
  const because = describeUnusableData(server);
  if (because !== null) return { reason: 'NoData', message: `${server.name}: ${because}` };
  const problem = server.report?.problem ?? null;
  return problem !== null && UNSTARTABLE.includes(problem.reason) ? problem : null;
}

function assertCanRestore(state: ClusterState): void {
  const { cluster, restore } = state;
  assertHasPrimary(state);
  if (restore?.wanted != null || restore?.decision != null) {
    throw restoreInProgressError(cluster, restore);
  }
}

function assertRestored({ cluster, restore }: ClusterState): void {
  if (restore?.current == null) {
    throw createCommandError('NotRestoring', `Cluster ${cluster} has no restore to accept.`);
  }
  if (restore.wanted !== null || restore.decision === 'undo') {
    throw restoreInProgressError(cluster, restore);
  }
}

function restoreInProgressError(cluster: string, { wanted, decision }: RestoreTask): Error {
  const what =
    wanted === null
      ? `it is being ${decision === 'undo' ? 'undone' : 'accepted'}`
      : `requested by ${wanted.by}`;
  const sentence = `A restore of ${cluster} is already in progress (${what}). See: pgswarm why ${cluster}`;
  return createCommandError('RestoreUnderWay', sentence);
}
