/**
 * `pgswarm drill`: tests recovery by restoring a temporary copy of the cluster, and reports how
 * long the restore took.
 */
import {
  DRILL_RECOVERY_TARGET,
  formatRestoreOutcome,
} from '../../core/backups/restore/scratch-restore';
import {
  type ScratchRestoreRequest,
  type ScratchRestoreResult,
} from '../../core/model/types/restore';
import { findScratchRestoreResult } from '../../core/reconcile/request-outcome';
import { type ClusterState } from '../../core/model/state';
import { recordScratchRestoreRequest } from '../../core/reconcile/transitions/backups';
import { readActiveSpec } from '../cluster';
import { EXIT_SUCCESS, createCommandError, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import { assertHasPrimary, submitRequest } from '../submit-request';
import { requireServer } from '../servers';
import { describeDiscardedRequest, waitForRequest } from '../wait';
import { cancelOperations } from '../../core/reconcile/transitions/cancellation';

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
): Promise<ExitCode> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  if (cancel === true) return await cancelDrill(ports, cluster);
  if (server !== undefined) requireServer(spec, server);
  const isRemote = remote ?? spec.backup.drill?.remote ?? false;
  if (isRemote && spec.archive.remote === undefined) {
    const message = `Cannot run an off-site restore drill: spec.archive.remote is not set for ${cluster}.`;
    throw createCommandError('RemoteMissing', message);
  }
  const request: ScratchRestoreRequest = {
    kind: 'drill',
    target: DRILL_RECOVERY_TARGET,
    backup: null,
    server: server ?? spec.backup.drill?.server ?? null,
    ...(isRemote ? { isRemote } : {}),
    by: ports.user,
    at: ports.now().toISOString(),
  };
  const { after } = await submitRequest(ports, cluster, {
    verb: 'drill',
    message: `${ports.user} requested a restore drill`,
    operation: { kind: 'drill' },
    grant: (state) => {
      assertHasPrimary(state);
      return recordScratchRestoreRequest(state, request);
    },
  });
  const result = await waitForDrill(ports, after, request, wait);
  return printResult(ports, result, isRemote);
}

function printResult(ports: CliPorts, result: ScratchRestoreResult, isRemote: boolean): ExitCode {
  const { problem, server: on } = result;
  if (problem !== null) {
    throw createCommandError(problem.reason, `Restore drill failed on ${on}: ${problem.message}`);
  }
  ports.output.print(
    `${isRemote ? 'Off-site restore' : 'Restore'} drill passed: restored on ${on} ${formatRestoreOutcome(result)}.`,
  );
  if (result.damage !== undefined) ports.output.print(`Warning: ${result.damage.message}.`);
  return EXIT_SUCCESS;
}

async function cancelDrill(ports: CliPorts, cluster: string): Promise<ExitCode> {
  const { before, after } = await submitRequest(ports, cluster, {
    verb: 'drill',
    message: `${ports.user} cancelled the restore drill`,
    grant: (state) =>
      state.scratchRestore?.request.kind === 'drill'
        ? cancelOperations(state, ['drill'], `${ports.user} cancelled it`)
        : state,
  });
  ports.output.print(
    before === after
      ? 'No restore drill is in progress.'
      : 'Restore drill cancelled. The temporary copy will be deleted.',
  );
  return EXIT_SUCCESS;
}

async function waitForDrill(
  ports: CliPorts,
  submitted: ClusterState,
  { at }: ScratchRestoreRequest,
  seconds: number,
): Promise<ScratchRestoreResult> {
  const { cluster } = submitted;
  const ended = await waitForRequest(ports, {
    cluster,
    seconds,
    submitted,
    goalDescription: 'the restore drill to complete',
    progressRule: 'rehearsal-waits',
    isPending: ({ scratchRestore }) => scratchRestore?.request.at === at,
  });
  const result = findScratchRestoreResult(ended);
  if (result !== null) return result;
  const text = `Could not find the result of the restore drill. ${describeDiscardedRequest(ended.current, 'drill', at)}`;
  throw createCommandError('DrillCalledOff', text);
}
