/** Describes the running and waiting operations for `pgswarm status` and the web page. */
import { type ClusterView } from '../model/situation';
import { listOperations, listOthers } from '../availability/operations/active';
import { findWait } from '../availability/operations/conflicts';
import { type OperationKind } from '../model/types/operations';

export interface OperationStatus {
  readonly kind: OperationKind;
  readonly state: 'running' | 'waiting';
  readonly description: string;
  /** The operation that must end first. Absent if this one is running or waits for a server. */
  readonly waitsFor?: string;
  /** How to end the operation early, or why that is not possible. */
  readonly cancel: string;
}

export function buildOperationStatuses(view: ClusterView): readonly OperationStatus[] {
  const operations = listOperations(view);
  return operations.map(({ kind, stage, description, request, servers = [], cancel }) => {
    const isRunning = stage === 'running';
    const conflict =
      isRunning || request === undefined
        ? null
        : findWait({ kind: request, server: servers[0] ?? '' }, listOthers(operations, request));
    return {
      kind,
      state: isRunning ? 'running' : 'waiting',
      description,
      ...(conflict === null ? {} : { waitsFor: conflict.operation.description }),
      cancel,
    };
  });
}
