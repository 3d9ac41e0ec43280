/** Interprets and updates the import in the state record. `types.ts` describes its phases. */
import { hasReached, type Position, positionAt } from '../postgres/position';
import { type ClusterState } from './state';
import { type Spec } from './spec/spec';
import { type RestoreProgress } from './types/restore';
import {
  type ImportOrder,
  type ImportPhase,
  type ImportSpec,
  type ImportTask,
} from './types/import';

/** Whether the cluster rejects clients because the source may still accept writes. */
export const isClosedForImport = ({ import: task }: ClusterState): boolean =>
  task !== null && task.phase !== 'opened' && task.phase !== 'done';

/** Whether a standby on the primary's timeline has not received the whole cutover. */
export const isBeforeCutover = (
  { import: task, timeline }: ClusterState,
  position: Position,
): boolean =>
  task?.openedAt?.timeline === timeline &&
  // A later timeline was started by a server that had passed this check.
  !hasReached(position, task.openedAt, { diverged: false, unknown: position.timeline > timeline });

/**
 * Explains why restored data must not be opened to clients; null if it may be. The state record of
 * a cluster that was deleted and applied again no longer has the import, so the data is checked too.
 */
export function describeIncompleteImport(
  { import: task }: ClusterState,
  { lsn, hasImportSubscription }: Pick<RestoreProgress, 'lsn' | 'hasImportSubscription'>,
): string | null {
  const cutover = task?.openedAt;
  const isBefore =
    cutover === undefined || lsn === null
      ? hasImportSubscription === true
      : !hasReached(positionAt(cutover, lsn), cutover, { diverged: false, unknown: false });
  const position = cutover === undefined ? '' : ` at ${cutover.lsn}`;
  return isBefore
    ? `the recovery target is before the import's cutover${position}, so the data lacks the source's sequence values and still subscribes to the source`
    : null;
}

/** Whether the servers need the source's secret and network. */
const usesImportSource = ({ phase }: ImportTask): boolean =>
  phase !== 'done' && phase !== 'cancelled';

/** Once the cluster has data, the import continues even if it is removed from the spec. */
export function findImportSource(
  { bootstrap }: Spec,
  { systemIdentifier, import: task }: ClusterState,
): { readonly importSource?: Pick<ImportSpec, 'secret' | 'network'> } {
  const active = task !== null && usesImportSource(task) ? task : undefined;
  const importSource = systemIdentifier === null ? bootstrap?.import : active;
  return importSource == null ? {} : { importSource };
}

/** The source's network once the servers no longer need it. */
export const findFormerImportNetwork = ({ import: task }: ClusterState): string | undefined =>
  task === null || usesImportSource(task) ? undefined : task.network;

export function buildImportOrder(task: ImportTask, bootId: string | undefined): ImportOrder | null {
  const { phase, cutover, lastCutover } = task;
  if (!usesImportSource(task)) return null;
  if (phase === 'opened') {
    return { kind: 'finish', ...(lastCutover?.missing === undefined ? {} : { isForced: true }) };
  }
  if (phase === 'cancelling') return { kind: 'cancel' };
  if (cutover?.begun !== undefined && cutover.begun.bootId === bootId) {
    const { begun: _, ...order } = cutover;
    return { kind: 'cutover', ...order };
  }
  return { kind: 'follow', ...(lastCutover === undefined ? {} : { reopensAfter: lastCutover.id }) };
}

export function withImportTask(state: ClusterState, spec: ImportSpec, at: string): ClusterState {
  const { secret, network } = spec;
  const source = { secret, ...(network === undefined ? {} : { network }) };
  return { ...state, import: { ...source, phase: 'copied', since: at, notes: [] } };
}

/** Subscriptions commit asynchronously, so even a synchronous standby can lack their changes. */
export const markImportAfterFailover = (state: ClusterState): ClusterState =>
  state.import !== null && isClosedForImport(state)
    ? { ...state, import: { ...state.import, mayLackRows: true } }
    : state;

/** Ends any cutover. A cutover has succeeded only if the new phase is `opened`. */
export function setImportPhase(
  { cutover, ...task }: ImportTask,
  phase: ImportPhase,
  at: string,
  problem = 'the import was cancelled',
): ImportTask {
  return {
    ...task,
    ...(phase === task.phase ? {} : { phase, since: at }),
    ...(cutover === undefined
      ? {}
      : { lastCutover: { id: cutover.id, problem: phase === 'opened' ? null : problem } }),
  };
}
