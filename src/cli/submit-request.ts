/**
 * Submits user requests. A request is written to the state record by compare-and-set, so that it
 * survives operator restarts. The operator leader is then notified.
 */
import { isDeepStrictEqual } from 'node:util';
import { hasErrorKind } from '../core/base/errors';
import { type ClusterState } from '../core/model/state';
import { appendClusterEvent } from '../core/reconcile/transitions/roles';
import { readSpec, readState } from './cluster';
import { retryDuringElection } from './election';
import { createCommandError } from './exit';
import { type CliPorts } from './ports';
import {
  describeRefusal,
  findRefusal,
  type OperationRequest,
} from '../core/availability/operations/conflicts';
import { listRecordedOperations } from '../core/availability/operations/recorded';
import { advanceTermHistory } from '../core/availability/outdated-state/lineage';
import { retryOnConflict } from '../adapters/retry';

export interface UserRequest {
  /** The command name to record in the event history. */
  readonly verb: string;
  /** The event message, which describes the request and names the user. Null records no event. */
  readonly message: string | null;
  /** The row of the table of conflicts. Absent if the request is always accepted. */
  readonly operation?: OperationRequest;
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

/** Every conflict means that another writer has succeeded, so this many can run at once. */
const MAX_ATTEMPTS = 30;

/**
 * Submits a request. The `grant` callback can reject the request by throwing. After a write
 * conflict or a Swarm election, the callback is invoked again with the latest state.
 */
export async function submitRequest(
  ports: CliPorts,
  cluster: string,
  request: UserRequest,
): Promise<SubmitRequestResult> {
  const { store } = ports.connect();
  const attempts: SubmitRequestResult[] = [];
  const granted = await retryUpdate(ports, async () => {
    const isDeleted = (await readSpec(store, cluster)).value.deletion !== null;
    const record = await readState(store, cluster);
    if (record === null) {
      throw createCommandError(
        'NoRecord',
        `The operator has not processed cluster ${cluster} yet.`,
      );
    }
    const before = record.value;
    // A write can take effect although it fails, and must not be repeated then.
    const stored = attempts.find((each) => hasEventOf(before, each));
    if (stored !== undefined) return stored;
    const { verb: rule, message, operation } = request;
    if (operation !== undefined) assertNoConflict(before, operation, isDeleted);
    const changed = request.grant(before);
    if (changed === before) return { before, after: before };
    const at = ports.now().toISOString();
    const advanced = advanceTermHistory(before, changed, at);
    const after = message === null ? advanced : appendClusterEvent(advanced, { at, rule, message });
    if (message !== null) attempts.push({ before, after });
    await store.update(record, after);
    return { before, after };
  });
  await wakeLeader(ports, cluster);
  return granted;
}

const hasEventOf = ({ events }: ClusterState, { after }: SubmitRequestResult): boolean =>
  events.some((event) => isDeepStrictEqual(event, after.events.at(-1)));

/** Throws if the table of conflicts refuses the request. */
export function assertNoConflict(
  state: ClusterState,
  request: OperationRequest,
  isDeleted = false,
): void {
  const conflict = findRefusal(request, listRecordedOperations(state, isDeleted));
  if (conflict === null) return;
  throw createCommandError('OperationConflict', describeRefusal(state.cluster, request, conflict));
}

/** Throws if the cluster is still being created. */
export function assertHasPrimary({ cluster, primary }: ClusterState): void {
  if (primary === null) throw createCommandError('NoPrimary', `${cluster} has no primary yet.`);
}

/** Rewrites the spec unchanged, which makes the operator leader reload the cluster's records. */
const wakeLeader = (ports: CliPorts, cluster: string): Promise<void> =>
  retryUpdate(ports, async () => {
    const { store } = ports.connect();
    const spec = await readSpec(store, cluster);
    await store.update(spec, spec.value);
  });

/** Retries a read-modify-write operation after compare-and-set conflicts and during an election. */
async function retryUpdate<T>(ports: CliPorts, write: () => Promise<T>): Promise<T> {
  try {
    return await retryOnConflict(() => retryDuringElection(ports, write), MAX_ATTEMPTS);
  } catch (error) {
    if (!hasErrorKind(error, 'stale')) throw error;
    const text = 'Could not update the cluster state because of concurrent changes. Try again.';
    throw createCommandError('Stale', text);
  }
}
