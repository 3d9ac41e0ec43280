/**
 * `pgswarm restore --preview`: performs point-in-time recovery into a separate PostgreSQL instance,
 * so that the user can inspect the data while the cluster keeps running.
 */
import {
  buildScratchRestoreRequest,
  PREVIEW_LIFETIME_MS,
} from '../../core/backups/restore/scratch-restore';
import {
  type ScratchRestoreProgress,
  type ScratchRestoreRequest,
} from '../../core/model/types/restore';
import { formatDuration } from '../../core/base/quantities';
import { type ClusterState } from '../../core/model/state';
import { readActiveSpec } from '../cluster';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { parseRecoveryTargetOptions, type RecoveryTargetOptions } from '../restore-target';
import { requireServer } from '../servers';
import { describeOmittedLosses } from '../text/data-loss-text';
import { findTaskProgress } from '../../core/backups/tasks';
import { requireTaskResult, submitTask, waitForTask } from '../tasks';

export interface PreviewCommandOptions extends RecoveryTargetOptions {
  readonly server?: string;
  readonly wait: number;
}

export async function requestPreview(
  ports: CliPorts,
  cluster: string,
  options: PreviewCommandOptions,
  { isForDump } = { isForDump: false },
): Promise<{ readonly after: ClusterState; readonly request: ScratchRestoreRequest }> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  const { server = null, backup = null } = options;
  const target = parseRecoveryTargetOptions(ports, options, spec.postgres.database);
  if (server !== null) requireServer(spec, server);
  const origin = { by: ports.user, at: ports.now().toISOString() };
  const request = buildScratchRestoreRequest({
    kind: 'preview',
    target,
    backup,
    server,
    isForDump,
    ...origin,
  });
  return { after: await submitTask(ports, cluster, request), request };
}

export async function startPreview(
  ports: CliPorts,
  cluster: string,
  options: PreviewCommandOptions,
): Promise<void> {
  const { after, request } = await requestPreview(ports, cluster, options);
  const { words } = await waitForPreview(ports, after, options.wait);
  const { output } = ports;
  output.print(`${words}. Cluster ${cluster} is unchanged.`);
  for (const note of describeOmittedLosses(after.losses, request.target)) output.print(note);
  output.print(`Inspect: pgswarm psql ${cluster} --preview`);
  const kept = formatDuration(PREVIEW_LIFETIME_MS);
  output.print(
    `Delete:  pgswarm restore ${cluster} --end-preview (the preview expires after ${kept})`,
  );
}

export async function waitForPreview(
  ports: CliPorts,
  submitted: ClusterState,
  wait: number,
): Promise<ScratchRestoreProgress> {
  const ended = await waitForTask(ports, submitted, 'preview', {
    wait,
    goalDescription: 'the preview to become ready',
    isReady: (view) => findTaskProgress(view, 'scratchRestore')?.state === 'ready',
  });
  // If the request is still pending, the wait has ended because the preview is ready.
  const progress = findTaskProgress(ended.view, 'scratchRestore');
  if (progress !== null && ended.pending === ended.current) return progress;
  const { problem } = requireTaskResult(ended, 'preview');
  const text = `Could not create a preview of ${submitted.cluster}: ${problem?.message ?? 'it has already ended'}`;
  throw createCommandError(problem?.reason ?? 'PreviewEnded', text);
}
