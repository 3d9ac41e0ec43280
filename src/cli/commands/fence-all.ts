/**
 * `pgswarm fence --all` and `unfence --all` stop and start a whole cluster. The primary stops first, so that
 * the standbys receive all of its WAL. It also starts first, because a fenced standby cannot replace it
 * while its node is still booting. Either command can be repeated after an interruption.
 */
import { errorMessage } from '../../core/base/errors';
import { type ClusterView, type ServerView } from '../../core/model/situation';
import { type ClusterState } from '../../core/model/state';
import { markServerFenced, markServerUnfenced } from '../../core/reconcile/transitions/maintenance';
import { requireConfirmation } from '../confirm';
import { createCommandError } from '../exit';
import { loadClusterWithReports } from '../operator/leader';
import { type CliPorts } from '../ports';
import { assertHasPrimary, assertNoConflict, submitRequest } from '../submit-request';
import { waitForCluster } from '../wait';
import { type FenceOptions } from './fence';

export interface FenceAllOptions extends FenceOptions {
  readonly wait: number;
}

interface Step {
  readonly verb: 'fence' | 'unfence';
  readonly subject: string;
  readonly select: (state: ClusterState) => readonly string[];
  readonly isDone: (view: ClusterView) => boolean;
}

function selectPrimary(state: ClusterState): readonly string[] {
  assertHasPrimary(state);
  return [state.primary ?? ''];
}

const isOnLostNode = ({ report, nodeId }: ServerView, { swarm }: ClusterView): boolean =>
  report === null &&
  swarm?.nodes.some(
    ({ id, state, availability }) =>
      id === nodeId && (state === 'down' || availability === 'drain'),
  ) === true;

const hasStopped = (server: ServerView, view: ClusterView): boolean =>
  isOnLostNode(server, view) ||
  (server.report?.currentAssignment?.task === 'stop' && server.report.postgres.state === 'stopped');

export async function stopCluster(
  ports: CliPorts,
  cluster: string,
  { yes, wait }: FenceAllOptions,
): Promise<void> {
  const names = (await loadClusterWithReports(ports, cluster)).view.servers.map(({ name }) => name);
  const warning = `All servers of ${cluster} will stop, and stay stopped until you unfence them.`;
  await requireConfirmation(ports, warning, cluster, yes);
  await takeStep(ports, cluster, wait, {
    verb: 'fence',
    subject: 'the primary',
    select: selectPrimary,
    isDone: (view) => view.primary !== null && hasStopped(view.primary, view),
  });
  const stopped = await takeStep(ports, cluster, wait, {
    verb: 'fence',
    subject: 'the standbys',
    select: () => names,
    isDone: (view) => view.servers.every((server) => hasStopped(server, view)),
  });
  const silent = stopped.servers.filter(({ report }) => report === null).map(({ name }) => name);
  ports.output.print(
    silent.length === 0
      ? `${cluster} is stopped.`
      : `${cluster} is fenced. These servers could not confirm their shutdown, because their nodes are unavailable: ${silent.join(', ')}.`,
  );
  ports.output.print(`To start the cluster, run: pgswarm unfence ${cluster} --all`);
}

export async function startCluster(
  ports: CliPorts,
  cluster: string,
  { wait }: FenceAllOptions,
): Promise<void> {
  const { state } = await takeStep(ports, cluster, wait, {
    verb: 'unfence',
    subject: 'the primary',
    select: selectPrimary,
    isDone: (view) => view.primary?.asPrimary != null || view.state.restore?.current != null,
  });
  await takeStep(ports, cluster, wait, {
    verb: 'unfence',
    subject: 'the standbys',
    select: ({ fenced }) => fenced,
    isDone: () => true,
  });
  ports.output.print(
    `${state.primary ?? ''} is the primary, and all servers are unfenced. See: pgswarm status ${cluster}`,
  );
}

function applyStep(state: ClusterState, { verb, select }: Step): ClusterState {
  const servers = select(state).filter(
    (name) => state.fenced.includes(name) !== (verb === 'fence'),
  );
  if (verb === 'unfence') return servers.reduce(markServerUnfenced, state);
  if (servers.length > 0 && state.change !== null) {
    const message = `Cannot stop ${state.cluster} during a ${state.change.kind}. Try again when it has ended.`;
    throw createCommandError('OperationConflict', message);
  }
  for (const server of servers) assertNoConflict(state, { kind: 'fence', server });
  return servers.reduce(markServerFenced, state);
}

async function takeStep(
  ports: CliPorts,
  cluster: string,
  seconds: number,
  step: Step,
): Promise<ClusterView> {
  const { verb, subject, isDone } = step;
  const message = `${ports.user} ${verb}d ${subject}`;
  await submitRequest(ports, cluster, { verb, message, grant: (state) => applyStep(state, step) });
  const { view } = await waitForCluster(ports, {
    cluster,
    seconds,
    goalDescription: `${subject} to ${verb === 'fence' ? 'stop' : 'start'}`,
    isReached: (known) => known.operatorError === null && isDone(known.view),
  }).catch((error: unknown) => {
    const alternative =
      verb === 'unfence'
        ? '. If the primary is lost, unfence the standbys by name to allow a failover'
        : '';
    throw createCommandError(
      'NotReachedInTime',
      `${errorMessage(error)}${alternative}. To continue, run: pgswarm ${verb} ${cluster} --all`,
    );
  });
  return view;
}
