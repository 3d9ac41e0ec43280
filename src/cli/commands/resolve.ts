/**
 * `pgswarm resolve`: lets the user choose which data to keep when the cluster has stopped because
 * its state record or the primary's volume was rolled back.
 */
import {
  describeServerData,
  findServerWithNewestData,
} from '../../core/availability/outdated-state/evidence';
import {
  findRollbackResolutionBlocker,
  listDataLossRisks,
  listServersToReclone,
  resolveRollback,
} from '../../core/reconcile/transitions/resolution';
import { type ClusterView, type ServerView } from '../../core/model/situation';
import { cancelRollbackResolution } from '../../core/reconcile/transitions/rollback';
import { loadCluster } from '../cluster';
import { confirmOrWarn } from '../confirm';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { requireServer } from '../servers';
import { submitRequest } from '../submit-request';
import { waitForCluster } from '../wait';

export interface ResolveOptions {
  readonly keep?: string;
  readonly acceptDataLoss?: boolean;
  readonly cancel?: boolean;
  readonly yes?: boolean;
  readonly wait: number;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  options: ResolveOptions,
): Promise<void> {
  const { view, operatorError } = await loadCluster(ports, cluster);
  const { rollback, primary } = view.state;
  if (options.keep !== undefined) requireServer(view.spec, options.keep);
  if (operatorError !== null) {
    throw createCommandError('CannotResolve', `Could not examine the servers: ${operatorError}`);
  }
  const kept = view.servers.find(({ name }) => name === options.keep);
  if (rollback === null) {
    const text = `No rollback has been detected in ${cluster}.${describeUnexaminedServers(view)}`;
    if (kept !== undefined) throw createCommandError('CannotResolve', text);
    ports.output.print(text);
  } else if (options.cancel === true) {
    const message = `${ports.user} cancelled the selection of ${primary ?? ''} as primary`;
    await submitRequest(ports, cluster, {
      verb: 'resolve',
      message,
      grant: cancelRollbackResolution,
    });
    ports.output.print(
      `All servers of ${cluster} will remain stopped until you choose which data to keep.`,
    );
  } else if (rollback.forkAbove !== undefined) {
    const text = `${primary ?? ''} is already being promoted. To choose again, run: pgswarm resolve ${cluster} --cancel`;
    throw createCommandError('CannotResolve', text);
  } else if (kept === undefined) printChoices(ports, view, rollback.evidence);
  else {
    await obtainConsent(ports, view, kept, options);
    await keep(ports, view, kept, options);
  }
}

function printChoices({ output }: CliPorts, view: ClusterView, evidence: string): void {
  const newest = findServerWithNewestData(view);
  output.print(`Writes are stopped because ${evidence}.`);
  for (const server of view.servers) {
    const suffix = server === newest ? ' (newest data)' : '';
    output.print(`  ${server.name}: ${describeServerData(server, view)}${suffix}`);
  }
  const command = `pgswarm resolve ${view.spec.cluster} --keep ${newest?.name ?? 'SERVER'}`;
  const risks = newest === null ? [] : listDataLossRisks(view, newest);
  if (newest === null || risks.length === 0) {
    output.print(`To continue, run: ${command}`);
    return;
  }
  output.print(describeDataLoss(newest, risks));
  output.print('If you may need those commits, copy the data volumes of the other servers first.');
  output.print(`To continue, run: ${command} --accept-data-loss`);
}

const describeDataLoss = ({ name }: ServerView, risks: readonly string[]): string =>
  `Keeping ${name} may discard committed transactions: ${risks.join('; ')}.`;

/** Warns that a rollback cannot be ruled out if some servers are not responding. */
function describeUnexaminedServers({ servers }: ClusterView): string {
  const names = servers.filter(({ report }) => report === null).map(({ name }) => name);
  return names.length === 0
    ? ''
    : ` However, servers that are not responding could have newer data: ${names.join(', ')}.`;
}

async function obtainConsent(
  ports: CliPorts,
  view: ClusterView,
  kept: ServerView,
  { acceptDataLoss, yes }: ResolveOptions,
): Promise<void> {
  const obstacle = findRollbackResolutionBlocker(view, kept);
  if (obstacle !== null) {
    const text = `Could not keep the data on ${kept.name}: ${obstacle}. To list the servers, run: pgswarm resolve ${view.spec.cluster}`;
    throw createCommandError('CannotResolve', text);
  }
  const risks = listDataLossRisks(view, kept);
  const loss = describeDataLoss(kept, risks);
  if (risks.length > 0 && acceptDataLoss !== true) {
    throw createCommandError('CannotResolve', `${loss} To continue, add --accept-data-loss.`);
  }
  const recloned = listServersToReclone(view, kept);
  const isAnySilent = view.servers.some(({ report }) => report === null);
  const warning = [
    `${kept.name} will become the primary.`,
    ...(recloned.length === 0 ? [] : [`${recloned.join(' and ')} will be recloned.`]),
    ...(risks.length === 0 ? [] : [loss]),
    ...(isAnySilent ? ['Make sure that all unresponsive servers are shut down.'] : []),
  ].join(' ');
  await confirmOrWarn(ports, warning, kept.name, yes);
}

async function keep(
  ports: CliPorts,
  view: ClusterView,
  kept: ServerView,
  { wait, acceptDataLoss }: ResolveOptions,
): Promise<void> {
  const { cluster } = view.spec;
  await submitRequest(ports, cluster, {
    verb: 'resolve',
    message: `${ports.user} chose to keep the data on ${kept.name}${acceptDataLoss === true ? ' and accepted data loss' : ''}`,
    grant: (state) => {
      if (state.term === view.state.term) {
        return resolveRollback({ ...view, state }, kept, ports.user);
      }
      throw createCommandError('CannotResolve', 'Another user has already chosen a server.');
    },
  });
  await waitForCluster(ports, {
    cluster,
    seconds: wait,
    goalDescription: `${kept.name} to become the primary`,
    isReached: (known) => known.view.state.rollback === null,
    refused: (known) => {
      const { rollback } = known.view.state;
      const isHeld = rollback !== null && rollback.forkAbove === undefined;
      return isHeld ? { reason: rollback.reason, message: rollback.evidence } : null;
    },
  });
  ports.output.print(
    `${kept.name} is the primary, and the standbys are rejoining. If the Swarm was rolled back, apply your current cluster file.`,
  );
}
