/** Waits for a rollout of the operator service and shows its progress. */
import { messageOf, OperatingError } from '../../core/errors';
import { isLocal, loginFor } from '../../core/swarm/image-name';
import {
  presentTroubleIn,
  progressOf,
  troubleIn,
  type Progress,
} from '../../core/installation/progress';
import { refusal } from '../exit';
import { type CliPorts } from '../ports';
import { createProgress } from '../text/progress';
import { createPatience } from '../wait';

export interface OperatorsWait {
  readonly seconds: number;
  /** IDs of the tasks that existed before the change. Their failures are ignored. */
  readonly known: ReadonlySet<string>;
  readonly isFirst: boolean;
  readonly image: string;
}

const LOOK_EVERY_MS = 500;
/** How long the operators must stay running. Matches Swarm's update monitoring period. */
const LASTING_MS = 5_000;

/** Returns once all operators are running. Otherwise throws with the error from Swarm. */
export async function waitForOperators(ports: CliPorts, wait: OperatorsWait): Promise<void> {
  const { clock } = ports;
  const startedMs = clock.monotonicMs();
  const show = createProgress(ports);
  const patience = createPatience(ports);
  let runningSinceMs: number | null = null;
  for (;;) {
    const { progress, trouble } = await look(ports, wait);
    const nowMs = clock.monotonicMs();
    if (progress.kind === 'stopped') throw stopped(progress, trouble, wait);
    runningSinceMs = progress.kind === 'running' ? (runningSinceMs ?? nowMs) : null;
    if (runningSinceMs !== null && nowMs - runningSinceMs >= LASTING_MS) return;
    show(progress.sentence);
    const refused = trouble === null ? null : { reason: 'OperatorsFail', message: trouble };
    // An error that moves from node to node is temporary: each new operator has to wait for its
    // predecessor to release the port.
    const problem = patience(refused, trouble ?? '');
    if (problem !== null) throw stuck(problem.message, wait);
    if (nowMs - startedMs >= wait.seconds * 1000) {
      const text = `Timed out after ${wait.seconds} s waiting for the operators to start: ${progress.sentence}. ${GOES_ON}`;
      throw refusal('NotReachedInTime', text);
    }
    if (!(await clock.pause(LOOK_EVERY_MS))) {
      throw refusal('Interrupted', `Interrupted. ${GOES_ON}`);
    }
  }
}

interface Seen {
  readonly progress: Progress;
  /** The task error that blocks the rollout, or null if none needs attention. */
  readonly trouble: string | null;
}

async function look(ports: CliPorts, { known }: OperatorsWait): Promise<Seen> {
  const installation = ports.connect().installation();
  try {
    const service = await installation.service();
    if (service === null) throw refusal('NotInstalled', 'The operator service no longer exists.');
    const tasks = await installation.tasks();
    const progress = progressOf(service, tasks);
    if (progress.kind === 'stopped') return { progress, trouble: troubleIn(tasks, known) };
    const isGoingBack = service.update?.state === 'rollback_started';
    return { progress, trouble: isGoingBack ? null : presentTroubleIn(tasks, known) };
  } catch (error) {
    // Swarm can briefly lose its leader, especially while the managers are busy.
    if (!(error instanceof OperatingError) || error.kind !== 'transient') throw error;
    return { progress: { kind: 'waiting', sentence: messageOf(error) }, trouble: null };
  }
}

// ── error messages ───────────────────────────────────────────────────────────────────────────

const GOES_ON = 'The rollout continues in the background. See: docker service ps pgswarm_operator';
const GO_BACK = 'Roll back with: docker service rollback pgswarm_operator';

function stopped(
  { outcome }: Extract<Progress, { kind: 'stopped' }>,
  trouble: string | null,
  wait: OperatorsWait,
): OperatingError {
  const why = trouble ?? 'no reason reported';
  const text =
    outcome === 'rolled back'
      ? `Could not start the new operators (${why}). Swarm rolled back the update.`
      : `Could not start the new operators (${why}). Swarm paused the update. ${GO_BACK}.`;
  return refusal('OperatorsFail', `${text} ${remedyFor(why, wait)}`);
}

function stuck(trouble: string, wait: OperatorsWait): OperatingError {
  const way = wait.isFirst ? '' : ` ${GO_BACK}.`;
  const text = `Could not start an operator (${trouble}). Swarm will keep retrying.${way}`;
  return refusal('OperatorsFail', `${text} ${remedyFor(trouble, wait)}`);
}

function remedyFor(trouble: string, { image }: OperatorsWait): string {
  if (/no such image/i.test(trouble)) {
    const login = isLocal(image)
      ? ''
      : ` If the registry is private, log in first: ${loginFor(image)}`;
    return `Copy the image to every manager (pgswarm image load ${image}), or use an image from a registry.${login}`;
  }
  if (/bind source path does not exist/.test(trouble))
    return 'The mounted directory must exist on every manager.';
  if (/port already in use/.test(trouble)) return 'Choose a port that is free on every manager.';
  return 'See: docker service logs pgswarm_operator';
}
