/** Ends operations early, and records why, so that the commands that wait for them can say so. */
import { listSuperseded } from '../../availability/operations/conflicts';
import { type Operation, type OperationKind, type RequestKind } from '../../model/types/operations';
import { listRecordedOperations } from '../../availability/operations/recorded';
import { type ClusterState } from '../../model/state';
import { clearRecloneRequest } from './maintenance';
import { advanceRoleChange } from './role-change-machine';
import { removeFileLoad } from './file-loads';

const MAX_CANCELLED_REQUESTS = 16;

type Remover = (state: ClusterState, operation: Operation) => ClusterState;

const cancelRoleChange = (state: ClusterState): ClusterState => ({
  ...state,
  change: advanceRoleChange(state.change, 'cancel'),
});

/** The other operations have their own steps for ending, and are never discarded. */
const REMOVERS: Partial<Record<OperationKind, Remover>> = {
  failover: cancelRoleChange,
  switchover: (state, { stage }) =>
    stage === 'running' ? cancelRoleChange(state) : { ...state, request: null },
  update: (state) => ({ ...state, restart: null }),
  restart: (state) => ({ ...state, restart: null }),
  // A server whose data was discarded must be recloned in any case.
  reclone: (state, { id, servers: [server = ''] = [] }) =>
    id === undefined || state.reclones[server]?.isRequired === true
      ? state
      : clearRecloneRequest(state, server),
  backup: (state) => ({ ...state, backup: null }),
  drill: (state) => ({ ...state, scratchRestore: null }),
  load: (state) => ({ ...state, load: null }),
  fileLoad: (state, { id = '' }) => removeFileLoad(state, id),
  restore: (state) => ({ ...state, restore: null }),
};

export function cancelOperation(
  state: ClusterState,
  operation: Operation,
  because: string,
): ClusterState {
  const { kind, id } = operation;
  const next = REMOVERS[kind]?.(state, operation) ?? state;
  if (next === state || id === undefined) return next;
  const cancelled = [...state.cancelled, { kind, id, because }];
  return { ...next, cancelled: cancelled.slice(-MAX_CANCELLED_REQUESTS) };
}

const cancelEach = (
  state: ClusterState,
  operations: readonly Operation[],
  because: string,
): ClusterState => operations.reduce((next, each) => cancelOperation(next, each, because), state);

/** Cancels all operations of the given kinds. Returns `state` unchanged if there are none. */
export const cancelOperations = (
  state: ClusterState,
  kinds: readonly OperationKind[],
  because: string,
): ClusterState =>
  cancelEach(
    state,
    listRecordedOperations(state).filter(({ kind }) => kinds.includes(kind)),
    because,
  );

/** Cancels the operations that the table of conflicts ends when this request begins. */
export const cancelSuperseded = (
  state: ClusterState,
  kind: RequestKind,
  because: string,
): ClusterState =>
  cancelEach(state, listSuperseded({ kind }, listRecordedOperations(state)), because);

/** Returns why the request was cancelled, or null if it was not. */
export const findCancellation = (
  { cancelled }: ClusterState,
  kind: OperationKind,
  id: string,
): string | null =>
  cancelled.findLast((each) => each.kind === kind && each.id === id)?.because ?? null;
