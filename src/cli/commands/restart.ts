/** `pgswarm restart`: performs a rolling restart of PostgreSQL, with the primary last. */
import { randomUUID } from 'node:crypto';
import { hasRestartCompleted } from '../../core/reconcile/request-outcome';
import { type ClusterView } from '../../core/model/situation';
import { type Spec } from '../../core/model/spec/spec';
import { type ClusterState, type RollingRestart, type Rollout } from '../../core/model/state';
import { permitSwitchover } from '../../core/reconcile/transitions/maintenance';
import { isSwitchoverDeclared } from '../../core/availability/membership/succession';
import { promotableStandbys } from '../../core/availability/restarts/rollout';
import { describeSwitchoverLoss } from '../../core/availability/restarts/unreplicated';
import { loadCluster, readActiveSpec, type LoadedCluster } from '../cluster';
import { confirmSwitchover } from '../confirm';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { assertHasPrimary, submitRequest } from '../submit-request';
import { requireServer, assertNotFenced } from '../servers';
import {
  createGracePeriodFilter,
  describeDiscardedRequest,
  getServerState,
  waitForRequest,
  type BlockingProblem,
} from '../wait';
import { cancelOperations, cancelSuperseded } from '../../core/reconcile/transitions/cancellation';

export interface RestartOptions {
  readonly wait: number;
  readonly cancel?: boolean;
  readonly switchover?: boolean;
  readonly yes?: boolean;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  server: string | undefined,
  options: RestartOptions,
): Promise<void> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  if (options.cancel === true) return cancel(ports, cluster);
  if (server !== undefined) requireServer(spec, server);
  if (options.switchover === true) await checkSwitchover(ports, cluster, server, options);
  const id = `${ports.now().toISOString()} ${randomUUID().slice(0, 8)}`;
  const { after } = await submitRequest(ports, cluster, {
    verb: 'restart',
    message: `${ports.user} requested a restart of PostgreSQL on ${server ?? 'all servers'}`,
    operation: { kind: 'restart' },
    grant: (state) => {
      assertHasPrimary(state);
      if (server !== undefined) assertNotFenced(state, server);
      const servers = restartOrder(spec, state, server);
      if (servers.length === 0) {
        throw createCommandError('Fenced', 'Cannot restart PostgreSQL: all servers are fenced.');
      }
      const idle = cancelSuperseded(state, 'restart', 'a newer restart request replaced it');
      if (options.switchover !== true) return { ...idle, restart: { id, servers } };
      const rollout = buildRollout(ports, state, servers);
      const permitted = servers.includes(state.primary ?? '') ? permitSwitchover(idle) : idle;
      return { ...permitted, restart: { id, servers, rollout } };
    },
  });
  const servers = after.restart?.servers ?? [];
  ports.output.note(`Restarting PostgreSQL on ${servers.join(', then ')}.`);
  await waitUntilDone(ports, after, { id, servers, seconds: options.wait });
  ports.output.print(`PostgreSQL has been restarted on ${servers.join(', ')}.`);
}

/** Makes the restart a rolling update, in which the primary hands over its role first. */
const buildRollout = (
  { user }: CliPorts,
  { primary }: ClusterState,
  servers: readonly string[],
): Rollout => ({
  because: `${user} requested it`,
  // A standby alone would otherwise count as restarted if it was the primary before the last switchover.
  primary: servers.includes(primary ?? '') ? 'switchover' : 'last',
  isRequested: true,
});

async function checkSwitchover(
  ports: CliPorts,
  cluster: string,
  server: string | undefined,
  { yes }: RestartOptions,
): Promise<void> {
  const { view } = await loadCluster(ports, cluster);
  const isPrimaryIncluded = server === undefined || server === view.state.primary;
  if (!isPrimaryIncluded) return;
  const standbys = promotableStandbys(view);
  // The operator chooses the target, so the warning assumes the worst.
  const target =
    standbys.find((each) => describeSwitchoverLoss(view, each) !== null) ?? standbys[0];
  if (target === undefined) {
    const text = `Cannot switch over, because ${cluster} has no standby that may be promoted. To restart the primary in place, omit --switchover.`;
    throw createCommandError('NoCandidate', text);
  }
  await confirmSwitchover(ports, view, { target: target.name, yes });
}

async function cancel(ports: CliPorts, cluster: string): Promise<void> {
  const { before, after } = await submitRequest(ports, cluster, {
    verb: 'restart',
    message: `${ports.user} cancelled the restart`,
    grant: (state) => {
      const kind = state.restart?.rollout?.isRequested === true ? 'update' : 'restart';
      return cancelOperations(state, [kind], `${ports.user} cancelled it`);
    },
  });
  ports.output.print(
    before === after
      ? 'No restart has been requested.'
      : 'Restart cancelled. A server that has already stopped will start again.',
  );
}

/**
 * Returns the servers in restart order. The primary comes last, so that it keeps running if a
 * standby fails to start.
 */
function restartOrder(spec: Spec, { primary, fenced }: ClusterState, server?: string): string[] {
  if (server !== undefined) return [server];
  return spec.servers
    .map(({ name }) => name)
    .filter((name) => !fenced.includes(name))
    .toSorted((a, b) => Number(a === primary) - Number(b === primary));
}

async function waitUntilDone(
  ports: CliPorts,
  submitted: ClusterState,
  { id, servers, seconds }: RollingRestart & { readonly seconds: number },
): Promise<void> {
  const { cluster } = submitted;
  const afterGracePeriod = createGracePeriodFilter(ports);
  const refused = ({ view, status }: LoadedCluster): BlockingProblem | null => {
    const { restart } = view.state;
    const rolledBack = findSettingsRollback(view, id);
    if (rolledBack !== null) return rolledBack;
    if (restart !== null && restart.id !== id) return REPLACED;
    const current = view.servers.find(({ name }) => name === restart?.servers[0]);
    const problem = current?.report?.problem ?? null;
    const why =
      problem === null
        ? null
        : { ...problem, message: `${problem.message}; ${RESTART_BLOCKED_MESSAGE}` };
    return afterGracePeriod(why, current === undefined ? '' : getServerState(status, current.name));
  };
  const ended = await waitForRequest(ports, {
    cluster,
    seconds,
    submitted,
    goalDescription: `${servers.join(', ')} to restart`,
    isPending: ({ restart }) => restart?.id === id,
    isReached: ({ view }) =>
      view.state.restart === null &&
      findSettingsRollback(view, id) === null &&
      (submitted.restart?.rollout === undefined || !isSwitchingBack(view)),
    refused,
  });
  if (hasRestartCompleted(ended)) return;
  const kind = submitted.restart?.rollout === undefined ? 'restart' : 'update';
  const remaining = ended.pending.restart?.servers ?? servers;
  const text = `Could not confirm the restart of ${remaining.join(', ')}. ${describeDiscardedRequest(ended.current, kind, id)}`;
  throw createCommandError('RestartDiscarded', text);
}

const isSwitchingBack = (view: ClusterView): boolean =>
  view.state.change !== null || isSwitchoverDeclared(view);

/** Detects a server that rolled back to its previous settings during this restart. */
function findSettingsRollback({ servers }: ClusterView, id: string): BlockingProblem | null {
  for (const { name, report } of servers) {
    const problem = report?.restartedFor === id ? report.settings?.refused : null;
    if (problem == null) continue;
    return { ...problem, message: `${name}: ${problem.message}; ${RESTART_BLOCKED_MESSAGE}` };
  }
  return null;
}

const REPLACED: BlockingProblem = {
  reason: 'Replaced',
  message: 'the restart was superseded by a newer restart request',
};
const RESTART_BLOCKED_MESSAGE =
  'the remaining servers will not be restarted until this server recovers';
