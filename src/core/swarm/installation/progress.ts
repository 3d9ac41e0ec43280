/** Derives the progress of an operator rollout from the service and its tasks. */
import { hasRootKey, type ServiceSpec } from './service-spec';

export interface OperatorServiceState {
  readonly id: string;
  readonly version: number;
  readonly spec: ServiceSpec;
  /**
   * The service's `UpdateStatus` in the Docker API, or null if no update has replaced a container.
   */
  readonly update: { readonly state: string; readonly message: string } | null;
}

export interface OperatorTask {
  readonly id: string;
  /** The node name. */
  readonly node: string;
  /** The task's `TaskState` in the Docker API. */
  readonly state: string;
  /** Whether Swarm intends the task to run. */
  readonly shouldRun: boolean;
  /** The task's error, or an empty string. */
  readonly error: string;
}

export type RolloutProgress =
  /**
   * All operators are running. Callers must check that this state persists, because even a crashing
   * container runs briefly.
   */
  | { readonly kind: 'running'; readonly sentence: string }
  | { readonly kind: 'waiting'; readonly sentence: string }
  /** The rollout will not continue automatically. */
  | { readonly kind: 'stopped'; readonly outcome: 'rolled back' | 'paused' };

const PAUSED: readonly string[] = ['paused', 'rollback_paused'];

export function getRolloutProgress(
  { spec, update }: OperatorServiceState,
  tasks: readonly OperatorTask[],
): RolloutProgress {
  if (update !== null && PAUSED.includes(update.state)) {
    return { kind: 'stopped', outcome: 'paused' };
  }
  if (update?.state === 'rollback_completed') return { kind: 'stopped', outcome: 'rolled back' };
  const wanted = tasks.filter(({ shouldRun }) => shouldRun);
  const pending = wanted.filter(({ state }) => state !== 'running');
  const nodes = new Set(wanted.map(({ node }) => node)).size;
  const count = `${nodes - new Set(pending.map(({ node }) => node)).size} of ${nodes} operators running`;
  if (update?.state === 'rollback_started') {
    return { kind: 'waiting', sentence: `Swarm is rolling back the operator service; ${count}` };
  }
  const [next] = pending;
  if (next !== undefined) {
    return { kind: 'waiting', sentence: `${count}; ${next.node}: ${describeTask(next)}` };
  }
  if (nodes === 0) return { kind: 'waiting', sentence: 'no operator has been started yet' };
  if (!hasRootKey(spec)) {
    const sentence = `${count}; waiting for the operators to create the root key and restart`;
    return { kind: 'waiting', sentence };
  }
  if (update?.state === 'updating') {
    return { kind: 'waiting', sentence: `${count}; waiting for Swarm to complete the update` };
  }
  return { kind: 'running', sentence: count };
}

function describeTask({ state, error }: OperatorTask): string {
  // This error is normal while the previous operator is stopping. `findUnresolvedTaskError` still
  // reports it, so the command fails if the port is never released.
  if (error.includes('host-mode port already in use')) return 'waiting for a port to be released';
  return error === '' ? (STATES[state] ?? state) : error;
}

const STATES: Readonly<Record<string, string>> = {
  preparing: 'pulling the image',
  pending: 'waiting to be scheduled',
  ready: 'waiting for the previous operator to stop',
};

/**
 * Returns the first error among the new tasks. `before` holds the IDs of tasks that existed before
 * the rollout.
 */
export function findTaskError(
  tasks: readonly OperatorTask[],
  before: ReadonlySet<string>,
): string | null {
  const failed = tasks.find(({ id, error }) => error !== '' && !before.has(id));
  return failed === undefined ? null : `${failed.node}: ${failed.error}`;
}

/**
 * Like `findTaskError`, but ignores nodes that have a running operator, including an operator that
 * is about to stop.
 */
export function findUnresolvedTaskError(
  tasks: readonly OperatorTask[],
  before: ReadonlySet<string>,
): string | null {
  const runs = tasks.filter(({ state }) => state === 'running');
  const nodes = new Set(runs.map(({ node }) => node));
  return findTaskError(
    tasks.filter(({ node }) => !nodes.has(node)),
    before,
  );
}
