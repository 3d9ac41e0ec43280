/** Looks up a request in the table of conflicts. */
import { REQUEST_ACTIONS, type Operation, type RequestKind } from '../../model/types/operations';
import { CONFLICTS, type Cell } from './table';

export interface OperationRequest {
  readonly kind: RequestKind;
  /** The server that the request names, if any. */
  readonly server?: string;
}

export interface Conflict {
  readonly operation: Operation;
  readonly cell: Cell;
}

/** Returns the cells that apply. A queued operation counts only if its cell says so. */
function listConflicts(
  { kind, server = '' }: OperationRequest,
  operations: readonly Operation[],
): readonly Conflict[] {
  return operations.flatMap((operation) => {
    const { stage, phase = '', servers = [] } = operation;
    const usual = CONFLICTS[kind][operation.kind];
    const cell = usual.exception?.phases.includes(phase) === true ? usual.exception.cell : usual;
    const isActive = stage === 'running' || (stage === 'queued' && cell.includesQueued === true);
    const isConcerned = cell.isPerServer !== true || servers.includes(server);
    return isActive && isConcerned ? [{ operation, cell }] : [];
  });
}

/** Returns the operation because of which a new request must be rejected, if any. */
export const findRefusal = (
  request: OperationRequest,
  operations: readonly Operation[],
): Conflict | null =>
  listConflicts(request, operations).find(({ cell }) => cell.verdict === 'refuse') ?? null;

/**
 * Returns the operation that an accepted request must wait for, if any. A refusal delays the request
 * only if the operation is running. Otherwise, two queued requests could wait for each other.
 */
export const findWait = (
  request: OperationRequest,
  operations: readonly Operation[],
): Conflict | null =>
  listConflicts(request, operations).find(
    ({ cell: { verdict }, operation }) =>
      verdict === 'wait' || (verdict === 'refuse' && operation.stage === 'running'),
  ) ?? null;

/** Lists the operations that end when the request begins. */
export const listSuperseded = (
  request: OperationRequest,
  operations: readonly Operation[],
): readonly Operation[] =>
  listConflicts(request, operations).flatMap(({ cell, operation }) =>
    cell.verdict === 'cancel' ? [operation] : [],
  );

/** Describes an operation as a clause, such as `a backup is in progress`. */
export function describeOperation({ kind, stage, description }: Operation): string {
  if (kind === 'pause') return 'the cluster is paused';
  if (kind === 'undecidedUpgrade') return `${description} has not been accepted`;
  if (kind === 'rollback') return `${description} has not been resolved`;
  return `${description} is ${stage === 'running' ? 'in progress' : 'pending'}`;
}

/** Returns the error message for a refused request. */
export function describeRefusal(
  cluster: string,
  { kind }: OperationRequest,
  { operation, cell }: Conflict,
): string {
  if (operation.kind === 'pause') return `Cluster ${cluster} is paused. ${operation.cancel}`;
  return `Cannot ${REQUEST_ACTIONS[kind]}, because ${cell.because}: in cluster ${cluster}, ${describeOperation(operation)}. ${operation.cancel}`;
}
