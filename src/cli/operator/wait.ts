/** Waits for a rollout of the operator service and shows its progress. */
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  isLocalImage,
  isMissingImageError,
  dockerLoginCommand,
} from '../../core/swarm/services/image-name';
import {
  findUnresolvedTaskError,
  getRolloutProgress,
  findTaskError,
  type RolloutProgress,
  type OperatorServiceState,
} from '../../core/swarm/installation/progress';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { createProgressPrinter } from '../text/progress';
import { createGracePeriodFilter, createStabilityCheck } from '../wait';
import { pauseOrFail } from '../pause';

export interface RolloutWaitOptions {
  readonly seconds: number;
  /**
   * IDs of the Swarm tasks that existed before the rollout. Failures in these tasks are ignored.
   */
  readonly existingTaskIds: ReadonlySet<string>;
  readonly isFirst: boolean;
  readonly image: string;
}

const POLL_INTERVAL_MS = 500;
/**
 * How long the operators must stay running before the rollout counts as successful. Matches Swarm's
 * update monitoring period.
 */
const STABILITY_PERIOD_MS = 5_000;

/**
 * Waits until all operators are running. If the rollout fails, throws the error reported by Swarm.
 */
export async function waitForOperators(ports: CliPorts, wait: RolloutWaitOptions): Promise<void> {
  const { clock } = ports;
  const startedMs = clock.monotonicMs();
  const show = createProgressPrinter(ports);
  const afterGracePeriod = createGracePeriodFilter(ports);
  const isStable = createStabilityCheck(ports, STABILITY_PERIOD_MS);
  for (;;) {
    const { progress, taskError } = await pollRollout(ports, wait);
    const nowMs = clock.monotonicMs();
    if (progress.kind === 'stopped') throw rolloutStoppedError(progress, taskError, wait);
    if (isStable(progress.kind === 'running')) return;
    show(progress.sentence);
    const refused =
      taskError === null ? null : ({ reason: 'OperatorsFail', message: taskError } as const);
    // Fail only if the same error persists. During a normal rollout, each node briefly reports an
    // error while its new operator waits for the old operator to release the port.
    const problem = afterGracePeriod(refused, taskError ?? '');
    if (problem !== null) throw rolloutStuckError(problem.message, wait);
    if (nowMs - startedMs >= wait.seconds * 1000) {
      const text = `Timed out after ${wait.seconds} s waiting for the operators to start: ${progress.sentence}. ${ROLLOUT_CONTINUES_HINT}`;
      throw createCommandError('NotReachedInTime', text);
    }
    await pauseOrFail(ports, POLL_INTERVAL_MS, `Interrupted. ${ROLLOUT_CONTINUES_HINT}`);
  }
}

export const SERVICE_REMOVED = 'The operator service no longer exists.';

/** Reads the operator service. If there is none, fails with the message `absence`. */
export async function requireOperatorService(
  { connect }: CliPorts,
  absence = 'pgswarm is not installed in this Swarm. Run: pgswarm install',
): Promise<OperatorServiceState> {
  const service = await connect().installation().service();
  if (service === null) throw createCommandError('NotInstalled', absence);
  return service;
}

interface RolloutSnapshot {
  readonly progress: RolloutProgress;
  /** The task error that is blocking the rollout, if any. */
  readonly taskError: string | null;
}

async function pollRollout(
  ports: CliPorts,
  { existingTaskIds }: RolloutWaitOptions,
): Promise<RolloutSnapshot> {
  const installation = ports.connect().installation();
  try {
    const service = await requireOperatorService(ports, SERVICE_REMOVED);
    const tasks = await installation.tasks();
    const progress = getRolloutProgress(service, tasks);
    if (progress.kind === 'stopped') {
      return { progress, taskError: findTaskError(tasks, existingTaskIds) };
    }
    const isRollingBack = service.update?.state === 'rollback_started';
    return {
      progress,
      taskError: isRollingBack ? null : findUnresolvedTaskError(tasks, existingTaskIds),
    };
  } catch (error) {
    // Ignore transient errors. Swarm can briefly lose its leader, especially while the managers are
    // busy.
    if (!(error instanceof OperatingError) || error.kind !== 'transient') throw error;
    return { progress: { kind: 'waiting', sentence: errorMessage(error) }, taskError: null };
  }
}

// ── error messages ───────────────────────────────────────────────────────────────────────────

const ROLLOUT_CONTINUES_HINT =
  'The rollout continues in the background. See: docker service ps pgswarm_operator';
const ROLLBACK_HINT = 'Roll back with: docker service rollback pgswarm_operator';

function rolloutStoppedError(
  { outcome }: Extract<RolloutProgress, { kind: 'stopped' }>,
  taskError: string | null,
  wait: RolloutWaitOptions,
): OperatingError {
  const why = taskError ?? 'no reason reported';
  const text =
    outcome === 'rolled back'
      ? `Could not start the new operators (${why}). Swarm rolled back the update.`
      : `Could not start the new operators (${why}). Swarm paused the update. ${ROLLBACK_HINT}.`;
  return createCommandError('OperatorsFail', `${text} ${remedyFor(why, wait)}`);
}

function rolloutStuckError(taskError: string, wait: RolloutWaitOptions): OperatingError {
  const rollbackHint = wait.isFirst ? '' : ` ${ROLLBACK_HINT}.`;
  const text = `Could not start an operator (${taskError}). Swarm will keep retrying.${rollbackHint}`;
  return createCommandError('OperatorsFail', `${text} ${remedyFor(taskError, wait)}`);
}

function remedyFor(taskError: string, { image }: RolloutWaitOptions): string {
  if (isMissingImageError(taskError)) {
    const login = isLocalImage(image)
      ? ''
      : ` If the registry is private, log in first: ${dockerLoginCommand(image)}`;
    return `Copy the image to every manager (pgswarm image load ${image}), or use an image from a registry.${login}`;
  }
  if (/bind source path does not exist/.test(taskError)) {
    return 'The mounted directory must exist on every manager.';
  }
  if (/port already in use/.test(taskError)) return 'Choose a port that is free on every manager.';
  return 'See: docker service logs pgswarm_operator';
}
