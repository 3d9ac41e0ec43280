/**
 * `pgswarm restore --preview`: performs point-in-time recovery into a separate PostgreSQL instance,
 * so that the user can inspect the data while the cluster keeps running.
 */
import {
  describeScratchRestore,
  PREVIEW_LIFETIME_MS,
} from '../../core/backups/restore/scratch-restore';
import {
  type ScratchRestoreProgress,
  type ScratchRestoreRequest,
} from '../../core/model/types/restore';
import { formatDuration } from '../../core/base/quantities';
import { findScratchRestoreResult } from '../../core/reconcile/request-outcome';
import { type ClusterView } from '../../core/model/situation';
import { type ClusterState } from '../../core/model/state';
import { recordScratchRestoreRequest } from '../../core/reconcile/transitions/backups';
import { readActiveSpec } from '../cluster';
import { EXIT_SUCCESS, createCommandError, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import { assertHasPrimary, submitRequest } from '../submit-request';
import { parseRecoveryTargetOptions, type RecoveryTargetOptions } from '../restore-target';
import { requireServer } from '../servers';
import { describeOmittedLosses } from '../text/data-loss-text';
import { describeDiscardedRequest, waitForRequest } from '../wait';
import { cancelOperations } from '../../core/reconcile/transitions/cancellation';

export interface RestorePreviewCommandOptions extends RecoveryTargetOptions {
  readonly server?: string;
  readonly wait: number;
}

export async function requestPreview(
  ports: CliPorts,
  cluster: string,
  options: RestorePreviewCommandOptions,
  purpose: Pick<ScratchRestoreRequest, 'isForDump'> = {},
): Promise<{ readonly after: ClusterState; readonly request: ScratchRestoreRequest }> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  const { server = null, backup = null } = options;
  const target = parseRecoveryTargetOptions(options);
  if (server !== null) requireServer(spec, server);
  const at = ports.now().toISOString();
  const by = ports.user;
  const request: ScratchRestoreRequest = {
    kind: 'preview',
    target,
    backup,
    server,
    by,
    at,
    ...purpose,
  };
  const { after } = await submitRequest(ports, cluster, {
    verb: 'restore',
    message: `${ports.user} requested ${describeScratchRestore(request)}`,
    operation: { kind: 'drill' },
    grant: (state) => {
      assertHasPrimary(state);
      return recordScratchRestoreRequest(state, request);
    },
  });
  return { after, request };
}

export async function startRestorePreview(
  ports: CliPorts,
  cluster: string,
  options: RestorePreviewCommandOptions,
): Promise<ExitCode> {
  const { after, request } = await requestPreview(ports, cluster, options);
  const { words } = await waitForPreview(ports, after, request, options.wait);
  const { output } = ports;
  output.print(`${words}. Cluster ${cluster} is unchanged.`);
  for (const note of describeOmittedLosses(after.losses, request.target)) output.print(note);
  output.print(`Inspect: pgswarm psql ${cluster} --preview`);
  const kept = formatDuration(PREVIEW_LIFETIME_MS);
  output.print(
    `Delete:  pgswarm restore ${cluster} --end-preview (the preview expires after ${kept})`,
  );
  return EXIT_SUCCESS;
}

export async function endRestorePreview(ports: CliPorts, cluster: string): Promise<ExitCode> {
  const { before, after } = await submitRequest(ports, cluster, {
    verb: 'restore',
    message: `${ports.user} ended the preview`,
    grant: (state) =>
      state.scratchRestore?.request.kind === 'preview'
        ? cancelOperations(state, ['drill'], `${ports.user} ended it`)
        : state,
  });
  ports.output.print(
    before === after
      ? `There is no preview of ${cluster}.`
      : 'Preview ended. The temporary copy will be deleted.',
  );
  return EXIT_SUCCESS;
}

export async function waitForPreview(
  ports: CliPorts,
  submitted: ClusterState,
  { at }: ScratchRestoreRequest,
  seconds: number,
): Promise<ScratchRestoreProgress> {
  const { cluster } = submitted;
  const isPending = ({ scratchRestore }: ClusterState): boolean =>
    scratchRestore?.request.at === at;
  const ended = await waitForRequest(ports, {
    cluster,
    seconds,
    submitted,
    goalDescription: 'the preview to become ready',
    progressRule: 'rehearsal-waits',
    isPending,
    isReached: ({ view }) => !isPending(view.state) || findReadyPreview(view) !== null,
  });
  const ready = isPending(ended.current) ? findReadyPreview(ended.view) : null;
  if (ready !== null) return ready;
  const problem = findScratchRestoreResult(ended)?.problem ?? null;
  if (problem !== null) {
    throw createCommandError(
      problem.reason,
      `Could not create a preview of ${cluster}: ${problem.message}`,
    );
  }
  const reason = describeDiscardedRequest(ended.current, 'drill', at);
  throw createCommandError('PreviewEnded', `Could not create a preview of ${cluster}. ${reason}`);
}

function findReadyPreview({ state, servers }: ClusterView): ScratchRestoreProgress | null {
  const begun = state.scratchRestore?.begun ?? null;
  const work = servers.find(({ name }) => name === begun?.server)?.report?.scratchRestore ?? null;
  return work?.id === begun?.order.id && work?.state === 'ready' ? work : null;
}
