/**
 * `pgswarm drill`: tests recovery by restoring a temporary copy of the cluster, and reports how
 * long the restore took.
 */
import {
  buildScratchRestoreRequest,
  formatRestoreOutcome,
} from '../../core/backups/restore/scratch-restore';
import { readActiveSpec } from '../cluster';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { requireServer } from '../servers';
import { cancelTask, requireTaskResult, submitTask, waitForTask } from '../tasks';

export interface DrillOptions {
  readonly server?: string;
  readonly wait: number;
  /** Restore from the off-site store. */
  readonly remote?: boolean;
  /** Cancel the running drill instead of starting one. */
  readonly cancel?: boolean;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  { server, wait, remote, cancel }: DrillOptions,
): Promise<void> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  if (cancel === true) return cancelTask(ports, cluster, 'drill');
  if (server !== undefined) requireServer(spec, server);
  const isRemote = remote ?? spec.backup.drill?.remote ?? false;
  if (isRemote && spec.archive.remote === undefined) {
    const message = `Cannot run an off-site restore drill: spec.archive.remote is not set for ${cluster}.`;
    throw createCommandError('RemoteMissing', message);
  }
  const request = buildScratchRestoreRequest({
    server: server ?? spec.backup.drill?.server ?? null,
    isRemote,
    by: ports.user,
    at: ports.now().toISOString(),
  });
  const submitted = await submitTask(ports, cluster, request);
  const result = requireTaskResult(await waitForTask(ports, submitted, 'drill', { wait }), 'drill');
  const { problem, server: on } = result;
  if (problem !== null) {
    throw createCommandError(problem.reason, `Restore drill failed on ${on}: ${problem.message}`);
  }
  ports.output.print(
    `${isRemote ? 'Off-site restore' : 'Restore'} drill passed: restored on ${on} ${formatRestoreOutcome(result)}.`,
  );
  if (result.damage !== undefined) ports.output.print(`Warning: ${result.damage.message}.`);
}
