/**
 * Submits user requests. A request is written to the state record by compare-and-set, so that it
 * survives operator restarts. The operator leader is then notified.
 */
import { OperatingError } from '../core/errors';
import { type Store } from '../core/ports';
import { type ClusterState } from '../core/state';
import { appendClusterEvent } from '../core/transitions/roles';
import { readSpec, readState } from './cluster';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';

export interface UserRequest {
  /** The command name to record in the event history. */
  readonly verb: string;
  /** The event message, which describes the request and names the user. */
  readonly message: string;
  /**
   * Returns the state with the request added. If the callback returns its argument unchanged,
   * nothing is written.
   */
  readonly grant: (state: ClusterState) => ClusterState;
}

export interface SubmitRequestResult {
  readonly before: ClusterState;
  /** The updated state. This is the same object as `before` if the request changed nothing. */
  readonly after: ClusterState;
}

/**
 * Maximum number of write attempts. Conflicts with the operator leader's writes are expected, but
 * rarely occur this many times in a row.
 */
const MAX_ATTEMPTS = 5;

/**
 * Submits a request. The `grant` callback can reject the request by throwing. After a write
 * conflict, the callback is invoked again with the latest state.
 */
export async function submitRequest(
  ports: CliPorts,
  cluster: string,
  request: UserRequest,
): Promise<SubmitRequestResult> {
  const { store } = ports.connect();
  const granted = await retryOnConflict(async () => {
    const record = await readState(store, cluster);
    if (record === null) {
      throw createCommandError(
        'NoRecord',
        `The operator has not processed cluster ${cluster} yet.`,
      );
    }
    const before = record.value;
    const changed = request.grant(before);
    if (changed === before) return { before, after: before };
    const event = { at: ports.now().toISOString(), rule: request.verb, message: request.message };
    const after = appendClusterEvent(changed, event);
    await store.update(record, after);
    return { before, after };
  });
  await wakeLeader(store, cluster);
  return granted;
}

/** Rewrites the spec unchanged, which makes the operator leader reload the cluster's records. */
const wakeLeader = (store: Store, cluster: string): Promise<void> =>
  retryOnConflict(async () => {
    const spec = await readSpec(store, cluster);
    await store.update(spec, spec.value);
  });

/** Retries a read-modify-write operation after compare-and-set conflicts. */
async function retryOnConflict<T>(write: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await write();
    } catch (error) {
      if (!(error instanceof OperatingError) || error.kind !== 'stale') throw error;
      if (attempt < MAX_ATTEMPTS) continue;
      throw createCommandError(
        'Stale',
        'Could not update the cluster state because of concurrent changes. Try again.',
      );
    }
  }
}
