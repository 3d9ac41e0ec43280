/** `pgswarm major-upgrade`: confirms, accepts or undoes the upgrade that the cluster file declares. */
import { recordRecomputation } from '../../core/migration/major-upgrade/recomputation';
import {
  chooseUndoTarget,
  describeMissingUndoTarget,
  describeOffSiteProblem,
  findAcceptanceBlocker,
  findUpgradeBlocker,
  findOutdated,
} from '../../core/migration/major-upgrade/readiness';
import {
  describePendingUpgrade,
  describeUpgrade,
  describeUpgradeImpact,
  formatSeconds,
  describeUndoDowntime,
} from '../../core/migration/major-upgrade/status';
import {
  type MajorUpgradePhase,
  type MajorUpgradeTask,
} from '../../core/model/types/major-upgrade';
import { type ClusterView } from '../../core/model/situation';
import { type ClusterState } from '../../core/model/state';
import {
  acceptMajorUpgrade,
  repeatUpgradeRehearsal,
  requestUpgradeUndo,
  updateMajorUpgrade,
} from '../../core/reconcile/transitions/major-upgrade';
import { confirmOrWarn } from '../confirm';
import { createCommandError } from '../exit';
import { loadClusterWithReports } from '../operator/leader';
import { type CliPorts } from '../ports';
import { assertNoConflict, submitRequest } from '../submit-request';
import { waitForOperation } from '../wait';

export interface MajorUpgradeOptions {
  readonly rehearse?: boolean;
  readonly accept?: boolean;
  readonly undo?: boolean;
  readonly recomputed?: boolean;
  readonly primaryIsDead?: boolean;
  readonly yes?: boolean;
  readonly wait: number;
}

interface Invocation {
  readonly ports: CliPorts;
  readonly cluster: string;
  readonly options: MajorUpgradeOptions;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  options: MajorUpgradeOptions,
): Promise<void> {
  if (options.primaryIsDead === true && options.undo !== true) {
    throw createCommandError('OptionsInvalid', '--primary-is-dead requires --undo.');
  }
  const invocation = { ports, cluster, options };
  const { view } = await loadClusterWithReports(ports, cluster);
  if (options.accept === true) await accept(invocation, view);
  else if (options.undo === true) await undo(invocation, view);
  else if (options.rehearse === true) await rehearse(invocation, view);
  else if (options.recomputed === true) await confirmRecomputed(invocation, view);
  else await upgrade(invocation, view);
}

function requireTask(state: ClusterState, ...phases: MajorUpgradePhase[]): MajorUpgradeTask {
  const { cluster, majorUpgrade: task } = state;
  if (task === null) {
    const text = `Cluster ${cluster} has no major upgrade. To declare one, change spec.postgres.version and spec.image, and apply the file.`;
    throw createCommandError('NoMajorUpgrade', text);
  }
  if (!phases.includes(task.phase)) {
    const text =
      task.phase === 'pending'
        ? `Cluster ${cluster} has not been upgraded. To cancel the pending upgrade, set spec.postgres.version to ${task.from} and apply the file.`
        : `Cannot run this command while the major upgrade of ${cluster} is in the phase "${task.phase}". See: pgswarm status ${cluster}`;
    throw createCommandError('MajorUpgradePhase', text);
  }
  assertNoConflict(state, { kind: 'decision' });
  return task;
}

const confirm = ({ ports, cluster, options }: Invocation, warning: string): Promise<void> =>
  confirmOrWarn(ports, warning, cluster, options.yes);

async function submit(
  { ports, cluster }: Invocation,
  what: string,
  grant: (state: ClusterState) => ClusterState,
): Promise<void> {
  const message = `${ports.user} ${what}`;
  await submitRequest(ports, cluster, {
    verb: 'major-upgrade',
    message,
    operation: { kind: 'decision' },
    grant,
  });
}

/** Also returns if the upgrade has been removed from the state record. */
async function waitFor(
  { ports, cluster, options }: Invocation,
  goalDescription: string,
  isReached: (task: MajorUpgradeTask, view: ClusterView) => boolean,
): Promise<ClusterView> {
  const known = await waitForOperation(ports, {
    cluster,
    seconds: options.wait,
    goalDescription,
    isReached: ({ view }) =>
      view.state.majorUpgrade === null || isReached(view.state.majorUpgrade, view),
  });
  return known.view;
}

/** Waits for the rehearsal and for other work to end. Throws if the upgrade cannot begin. */
async function awaitRehearsal(invocation: Invocation): Promise<ClusterView> {
  const view = await waitFor(invocation, 'the rehearsal', (task, current) => {
    if (task.phase !== 'pending') return true;
    const { reason } = describePendingUpgrade(task, current);
    if (reason === 'MajorUpgradeUnconfirmed') return findUpgradeBlocker(current, task) === null;
    return reason === 'MajorUpgradeBlocked';
  });
  const task = requireTask(view.state, 'pending');
  const { reason, message } = describePendingUpgrade(task, view);
  if (reason === 'MajorUpgradeBlocked') {
    throw createCommandError(reason, `${invocation.cluster}: ${message}`);
  }
  const warnings = task.rehearsal?.problem === null ? task.rehearsal.warnings : [];
  for (const warning of warnings) invocation.ports.output.note(`warning: ${warning}`);
  return view;
}

async function rehearse(invocation: Invocation, { generation }: ClusterView): Promise<void> {
  await submit(invocation, 'requested a rehearsal of the major upgrade', (state) => {
    requireTask(state, 'pending');
    return repeatUpgradeRehearsal(state, generation);
  });
  const view = await awaitRehearsal(invocation);
  const message = describeUpgrade(requireTask(view.state, 'pending'), view);
  invocation.ports.output.print(`${invocation.cluster}: ${message}`);
}

async function upgrade(invocation: Invocation, initial: ClusterView): Promise<void> {
  const { ports, cluster } = invocation;
  requireTask(initial.state, 'pending');
  const rehearsed = await awaitRehearsal(invocation);
  const { from, to, generation } = requireTask(rehearsed.state, 'pending');
  const { downtime, warnings } = describeUpgradeImpact(rehearsed);
  const intent = `Cluster ${cluster} will be upgraded from PostgreSQL ${from} to ${to}. Expected write downtime: ${downtime}.`;
  await confirm(invocation, [intent, ...warnings].join(' '));
  await submit(invocation, `confirmed the upgrade to PostgreSQL ${to}`, (state) => {
    const task = requireTask(state, 'pending');
    if (task.generation !== generation || task.rehearsal?.problem !== null) {
      throw createCommandError('Stale', 'The upgrade has changed since its rehearsal. Try again.');
    }
    return updateMajorUpgrade(state, { confirmedBy: ports.user });
  });
  const { state } = await waitFor(invocation, `PostgreSQL ${to}`, ({ phase, confirmedBy }) =>
    phase === 'pending' ? confirmedBy === undefined : phase === 'upgraded',
  );
  const result = state.majorUpgrade;
  if (result?.phase !== 'upgraded') {
    const text = `Could not upgrade ${cluster}, because ${result?.failure ?? 'the spec was changed'}. The cluster continues with PostgreSQL ${from}.`;
    throw createCommandError('MajorUpgradeFailed', text);
  }
  ports.output.print(`Cluster ${cluster} runs PostgreSQL ${to}. ${describeDowntime(result)}`);
  ports.output.print(`Progress: pgswarm status ${cluster}`);
  ports.output.print(`Accept:   pgswarm major-upgrade ${cluster} --accept`);
  ports.output.print(`Undo:     pgswarm major-upgrade ${cluster} --undo`);
}

const describeDowntime = (task: MajorUpgradeTask | null): string =>
  task?.downtimeMs === undefined
    ? 'Commits may still be waiting for a synchronous standby.'
    : `Writes were stopped for ${formatSeconds(task.downtimeMs)}.`;

async function accept(invocation: Invocation, initial: ClusterView): Promise<void> {
  const { ports, cluster } = invocation;
  const { from, to, attempt } = requireTask(initial.state, 'upgraded');
  const view = await waitFor(
    invocation,
    'the statistics, the indexes and the first backup',
    ({ phase, warnings }, current) =>
      phase !== 'upgraded' ||
      findAcceptanceBlocker(current) === null ||
      current.primary?.report?.postgres.state === 'stopped' ||
      (warnings !== undefined &&
        current.state.backup === null &&
        current.state.lastBackup?.problem != null),
  );
  const blocker = findAcceptanceBlocker(view);
  if (blocker !== null) {
    throw createCommandError('MajorUpgradeUnfinished', `Cannot accept the upgrade: ${blocker}.`);
  }
  const offSite = describeOffSiteProblem(view);
  if (offSite !== null) {
    ports.output.note(`warning: PostgreSQL ${to} may not be restorable from off site: ${offSite}`);
  }
  await confirm(
    invocation,
    `The data of PostgreSQL ${from} will be deleted from all servers of ${cluster}, and the upgrade can then no longer be undone. Its backups are kept until they expire.`,
  );
  await submit(invocation, `accepted the upgrade to PostgreSQL ${to}`, (state) => {
    if (requireTask(state, 'upgraded').attempt?.id !== attempt?.id) {
      throw createCommandError('Stale', 'The upgrade was repeated in the meantime. Try again.');
    }
    return acceptMajorUpgrade(state, ports.now().toISOString());
  });
  ports.output.print(`Upgrade accepted: ${cluster} stays on PostgreSQL ${to}.`);
  ports.output.note(
    `A recovery file from before the upgrade names version ${from}. Export a new one: pgswarm recovery-file export FILE`,
  );
}

async function confirmRecomputed(invocation: Invocation, view: ClusterView): Promise<void> {
  const { ports, cluster } = invocation;
  const { systemIdentifier: recomputedSystem } = view.state;
  if (recomputedSystem === null || findOutdated(view, 'columns') === null) {
    throw createCommandError(
      'NoMajorUpgrade',
      `The primary of ${cluster} reports no outdated columns from before a major upgrade.`,
    );
  }
  await submit(invocation, 'confirmed that the outdated columns have been recomputed', (state) =>
    recordRecomputation(state, recomputedSystem, ports.now().toISOString()),
  );
  ports.output.print(`The outdated columns of ${cluster} now count as current.`);
}

async function undo(invocation: Invocation, view: ClusterView): Promise<void> {
  const { ports, cluster, options } = invocation;
  const phases: MajorUpgradePhase[] = ['starting', 'upgraded', 'undoing', 'reverting'];
  const task = requireTask(view.state, ...phases);
  const refusal = `Cannot undo the upgrade: ${describeMissingUndoTarget(task)}.`;
  const target = chooseUndoTarget(view);
  if (target === null) throw createCommandError('OldDataUnusable', refusal);
  const isOriginal = target.name === task.attempt?.server && task.attempt.method === 'copy';
  const unlogged = isOriginal ? '' : ' Unlogged tables will be empty.';
  if (view.generation !== task.generation) {
    ports.output.note(
      `warning: the cluster file has changed since the upgrade. First remove any parameter that PostgreSQL ${task.from} lacks.`,
    );
  }
  await confirm(
    invocation,
    `All writes to ${cluster} since ${task.attempt?.stoppedAt ?? 'the upgrade'} will be discarded. ${target.name} will become the primary, with PostgreSQL ${task.from}.${unlogged} ${describeUndoDowntime(task, view)}`,
  );
  await submit(invocation, 'requested that the major upgrade be undone', (state) => {
    requireTask(state, ...phases);
    assertNoConflict(state, { kind: 'undo' });
    const primaryIsDead = options.primaryIsDead === true;
    return requestUpgradeUndo(state, { by: ports.user, primaryIsDead });
  });
  const { state } = await waitFor(invocation, `PostgreSQL ${task.from}`, ({ phase }) =>
    ['pending', 'upgraded'].includes(phase),
  );
  if (state.postgresVersion !== task.from) throw createCommandError('OldDataUnusable', refusal);
  ports.output.print(
    `Upgrade undone: ${cluster} runs PostgreSQL ${task.from}. ${describeDowntime(state.majorUpgrade)}`,
  );
  ports.output.print(`To stay on this version, set spec.postgres.version to ${task.from} again.`);
}
