/** `pgswarm cutover`: switches from the source of a followed import to the cluster, or cancels. */
import { findCurrentImportReport, isOpeningAfterImport } from '../../core/migration/import/status';
import { isClosedForImport, setImportPhase } from '../../core/model/import-task';
import { type CutoverResult, type ImportTask } from '../../core/model/types/import';
import { isReplicatingAsConfigured } from '../../core/availability/replication/following';
import { type ClusterState } from '../../core/model/state';
import { loadCluster, type LoadedCluster } from '../cluster';
import { requireConfirmation } from '../confirm';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { assertNoConflict, submitRequest } from '../submit-request';
import { addOperationInProgressHint, waitForCluster } from '../wait';

export interface CutoverOptions {
  readonly cancel?: boolean;
  /** Abandon the running attempt, and keep following. */
  readonly abort?: boolean;
  /** Open the copy although the source is lost, or was written to during a plain import. */
  readonly acceptDataLoss?: boolean;
  readonly timeout: number;
  readonly yes?: boolean;
  readonly wait: number;
}

const REOPEN_WAIT_SECONDS = 60;

export async function run(
  ports: CliPorts,
  cluster: string,
  options: CutoverOptions,
): Promise<void> {
  if (options.abort === true) return abort(ports, cluster);
  const isCancel = options.cancel === true;
  const { view } = await loadCluster(ports, cluster);
  requireFollowing(view.state, options);
  if (!isCancel) warnAboutStandbys(ports, view);
  if (!isCancel && view.spec.bootstrap === undefined) {
    ports.output.note(
      "The file no longer has `bootstrap`, so a rolling update after the cutover removes the source's secret from the servers, and closes client connections.",
    );
  }
  const warning = describeConsequences(cluster, options);
  await requireConfirmation(ports, warning, cluster, options.yes);
  try {
    await (isCancel ? cancel : cutOver)(ports, cluster, options);
  } catch (error) {
    throw addOperationInProgressHint(error, cluster);
  }
}

function describeConsequences(
  cluster: string,
  { cancel: isCancel, acceptDataLoss }: CutoverOptions,
): string {
  if (isCancel === true) {
    return `Cluster ${cluster} will stop following its source, and can then only be deleted. The source keeps running.`;
  }
  return acceptDataLoss === true
    ? `Cluster ${cluster} will accept clients without the changes that it has not received from the source. Make sure that no application uses the source afterwards.`
    : `The source's sessions will be terminated, and its imported databases will no longer accept connections. Cluster ${cluster} will then accept clients.`;
}

function warnAboutStandbys({ output }: CliPorts, view: LoadedCluster['view']): void {
  if (view.spec.sharedStorage !== undefined) return;
  for (const server of view.servers) {
    if (server === view.primary || isReplicatingAsConfigured(server, view)) continue;
    output.note(
      `warning: ${server.name} is not replicating, and cannot take over until it has received the cutover.`,
    );
  }
}

/** Without its source, an import cannot leave the phases `copied` and `cancelling` in another way. */
function requireFollowing(state: ClusterState, options: CutoverOptions): ImportTask {
  const { cancel: isCancel = false, acceptDataLoss = false } = options;
  const { cluster, import: task } = state;
  const phases = isCancel || acceptDataLoss ? ['copied', 'following', 'cancelling'] : ['following'];
  if (task === null || !phases.includes(task.phase)) {
    const text = `Cluster ${cluster} is not following an import source. See: pgswarm status ${cluster}`;
    throw createCommandError('NotFollowing', text);
  }
  assertNoConflict(state, { kind: isCancel ? 'decision' : 'cutover' });
  return task;
}

const progressRule = 'import-waits';

async function cutOver(ports: CliPorts, cluster: string, options: CutoverOptions): Promise<void> {
  const isForced = options.acceptDataLoss === true;
  const id = ports.now().toISOString();
  const cutover = { id, timeoutMs: options.timeout * 1000, ...(isForced ? { isForced } : {}) };
  await submitRequest(ports, cluster, {
    verb: 'cutover',
    message: `${ports.user} requested a ${isForced ? 'forced ' : ''}cutover`,
    operation: { kind: 'cutover' },
    grant: (state) => ({
      ...state,
      import: { ...setImportPhase(requireFollowing(state, options), 'following', id), cutover },
    }),
  });
  const { view } = await waitForCluster(ports, {
    cluster,
    progressRule,
    seconds: options.wait,
    goalDescription: 'the cutover',
    isReached: ({ view: current }) =>
      current.state.import?.cutover?.id !== cutover.id &&
      (isClosedForImport(current.state) ||
        (current.primary?.asPrimary != null && !isOpeningAfterImport(current))),
  });
  const last = view.state.import?.lastCutover;
  const result = last?.id === cutover.id ? last : undefined;
  if (result?.problem === null) {
    printSuccess(ports, cluster, result);
    return;
  }
  ports.output.note(
    `Could not switch to ${cluster}: ${result?.problem ?? 'the result is unknown'}`,
  );
  if (isForced) throw createCommandError('CutoverFailed', 'The cutover failed.');
  await waitForOpenSource(ports, cluster);
  throw createCommandError('CutoverFailed', 'The cutover failed. The source accepts connections.');
}

async function waitForOpenSource(ports: CliPorts, cluster: string): Promise<void> {
  await waitForCluster(ports, {
    cluster,
    progressRule,
    seconds: REOPEN_WAIT_SECONDS,
    goalDescription: 'the source to accept connections',
    isReached: (known) =>
      findCurrentImportReport(known.view)?.isSourceOpen === true ||
      known.view.state.import?.phase === 'cancelled',
  });
}

/** The operator commits a cutover by writing the same record, so only one of the two takes effect. */
async function abort(ports: CliPorts, cluster: string): Promise<void> {
  const [at, problem] = [ports.now().toISOString(), `${ports.user} aborted the cutover`];
  await submitRequest(ports, cluster, {
    verb: 'cutover',
    message: problem,
    grant: (state) => {
      if (state.import?.cutover !== undefined) {
        return { ...state, import: setImportPhase(state.import, 'following', at, problem) };
      }
      const late = isClosedForImport(state) ? '' : ', and a finished one cannot be aborted';
      const text = `No cutover of ${cluster} is in progress${late}. See: pgswarm status ${cluster}`;
      throw createCommandError('NoCutover', text);
    },
  });
  await waitForOpenSource(ports, cluster);
  ports.output.print(`Cutover aborted. The source accepts connections, and ${cluster} follows it.`);
}

async function cancel(ports: CliPorts, cluster: string, options: CutoverOptions): Promise<void> {
  await submitRequest(ports, cluster, {
    verb: 'cutover',
    message: `${ports.user} cancelled the import`,
    operation: { kind: 'decision' },
    grant: (state) => ({
      ...state,
      import: setImportPhase(
        requireFollowing(state, options),
        'cancelling',
        ports.now().toISOString(),
      ),
    }),
  });
  const { view } = await waitForCluster(ports, {
    cluster,
    progressRule,
    seconds: options.wait,
    goalDescription: 'the import to be removed from the source',
    isReached: ({ view: { state } }) => state.import?.phase !== 'cancelling',
  });
  if (view.state.import?.phase !== 'cancelled') {
    const text = `Could not cancel the import, because ${cluster} has already taken over from the source, and may have the only copy of later writes. See: pgswarm events ${cluster}`;
    throw createCommandError('NotFollowing', text);
  }
  ports.output.print("The import's slots and publications were removed from the source.");
  ports.output.print(`To remove the copy, run: pgswarm delete ${cluster} --volumes`);
}

function printSuccess({ output }: CliPorts, cluster: string, { missing }: CutoverResult): void {
  const source = missing === undefined ? ', and the source does not' : '';
  output.print(`Cluster ${cluster} now accepts clients${source}.`);
  for (const text of missing ?? []) output.note(`warning: ${text}`);
  output.print(`For the connection URI, run: pgswarm connect ${cluster}`);
  output.print(`A backup starts now. To follow it, run: pgswarm status ${cluster}`);
}
