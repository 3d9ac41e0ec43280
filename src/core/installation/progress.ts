/** Derives the progress of an operator rollout from the service and its tasks. */
import { hasRootKey, type ServiceSpec } from './service-spec';

export interface ServiceSeen {
  readonly id: string;
  readonly version: number;
  readonly spec: ServiceSpec;
  /** Docker API, `UpdateStatus`. Null if no update has replaced a container. */
  readonly update: { readonly state: string; readonly message: string } | null;
}

export interface OperatorTask {
  readonly id: string;
  /** The node name. */
  readonly node: string;
  /** Docker API, `TaskState`. */
  readonly state: string;
  /** Whether Swarm intends the task to run. */
  readonly isWanted: boolean;
  /** The task's error, or an empty string. */
  readonly error: string;
}

export type Progress =
  /**
   * All operators are running. This state must persist to count, because a crashing container also
   * runs briefly.
   */
  | { readonly kind: 'running'; readonly sentence: string }
  | { readonly kind: 'waiting'; readonly sentence: string }
  /** The rollout will not continue automatically. */
  | { readonly kind: 'stopped'; readonly outcome: 'rolled back' | 'paused' };

const PAUSED: readonly string[] = ['paused', 'rollback_paused'];

export function progressOf(
  { spec, update }: ServiceSeen,
  tasks: readonly OperatorTask[],
): Progress {
  if (update !== null && PAUSED.includes(update.state)) {
    return { kind: 'stopped', outcome: 'paused' };
  }
  if (update?.state === 'rollback_completed') return { kind: 'stopped', outcome: 'rolled back' };
  const wanted = tasks.filter(({ isWanted }) => isWanted);
  const late = wanted.filter(({ state }) => state !== 'running');
  const nodes = new Set(wanted.map(({ node }) => node)).size;
  const count = `${nodes - new Set(late.map(({ node }) => node)).size} of ${nodes} operators run`;
  if (update?.state === 'rollback_started') {
    return { kind: 'waiting', sentence: `Swarm goes back to the operators from before; ${count}` };
  }
  const [next] = late;
  if (next !== undefined) {
    return { kind: 'waiting', sentence: `${count}; ${next.node}: ${doing(next)}` };
  }
  if (nodes === 0) return { kind: 'waiting', sentence: 'no operator has been started yet' };
  if (!hasRootKey(spec)) {
    const sentence = `${count}; the leading one makes the root key, and all restart once`;
    return { kind: 'waiting', sentence };
  }
  if (update?.state === 'updating') return { kind: 'waiting', sentence: `${count}; Swarm watches` };
  return { kind: 'running', sentence: count };
}

const doing = ({ state, error }: OperatorTask): string =>
  error === '' ? (STATES[state] ?? state) : error;

const STATES: Readonly<Record<string, string>> = {
  preparing: 'fetches the image',
  pending: 'waits for a place',
  ready: 'waits for the old one to stop',
  starting: 'starts',
};

/** The first error among the new tasks. `before` holds the IDs of tasks that predate the change. */
export function troubleIn(
  tasks: readonly OperatorTask[],
  before: ReadonlySet<string>,
): string | null {
  const failed = tasks.find(({ id, error }) => error !== '' && !before.has(id));
  return failed === undefined ? null : `${failed.node}: ${failed.error}`;
}

/** Like `troubleIn`, but ignores nodes with a running operator, even one that is about to stop. */
export function presentTroubleIn(
  tasks: readonly OperatorTask[],
  before: ReadonlySet<string>,
): string | null {
  const runs = tasks.filter(({ state }) => state === 'running');
  const nodes = new Set(runs.map(({ node }) => node));
  return troubleIn(
    tasks.filter(({ node }) => !nodes.has(node)),
    before,
  );
}
