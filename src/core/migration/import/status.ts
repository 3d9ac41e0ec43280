/** Describes an import to users. */
import { type ClusterView, type ServerView } from '../../model/situation';
import { type ClusterState, type LastRoleChange } from '../../model/state';
import { buildImportOrder, isClosedForImport } from '../../model/import-task';
import { type ImportPhase, type ImportReport, type ImportTask } from '../../model/types/import';
import { type Reason } from '../../base/reasons';

export interface ImportStatus {
  /**
   * - `failed`: the source could not be copied or followed, or the copy differs from it.
   * - `unverified`: the copy may lack rows because of a failover.
   * - `unknown`: the server that copies or follows the source has not reported.
   */
  readonly phase: 'copying' | 'failed' | 'unverified' | 'unknown' | ImportPhase;
  /** What was found on the source, and what was changed or left out. */
  readonly notes: readonly string[];
  /** The source's WAL that has not been applied yet; absent if unknown. */
  readonly lagBytes?: number;
}

/** Returns the primary's report, unless it is stale or answers an earlier order. */
export function findCurrentImportReport({ state, primary }: ClusterView): ImportReport | null {
  const report = primary?.asPrimary == null ? null : primary.report;
  if (state.import === null || report?.import === undefined) return null;
  const order = buildImportOrder(state.import, report.bootId);
  return JSON.stringify(order) === JSON.stringify(report.import.order) ? report.import : null;
}

/** The status of a completed import is shown for as long as the spec declares the import. */
export function buildImportStatus(view: ClusterView): { readonly import?: ImportStatus } {
  const { state, spec, servers } = view;
  const isDeclared = spec.bootstrap?.import !== undefined;
  if (state.import === null) {
    const copying = servers.find(({ name }) => name === state.initializingServer);
    return isDeclared && copying !== undefined ? { import: buildCopyStatus(copying) } : {};
  }
  const { phase, lastCutover } = state.import;
  const notes = [...state.import.notes, ...(lastCutover?.missing ?? [])];
  if (phase === 'done' && !isDeclared) return {};
  const report = findCurrentImportReport(view);
  if (phase === 'copied' && report?.state === 'failed') {
    return { import: { phase: 'failed', notes: report.notes } };
  }
  if (phase !== 'following') return { import: { phase, notes } };
  return { import: buildFollowingStatus(view, state.import) };
}

function buildCopyStatus({ report }: ServerView): ImportStatus {
  if (report === null) return { phase: 'unknown', notes: [] };
  return {
    phase: report.problem === null ? 'copying' : 'failed',
    notes: report.import?.notes ?? [],
  };
}

function buildFollowingStatus(view: ClusterView, task: ImportTask): ImportStatus {
  const { notes } = task;
  const report = findCurrentImportReport(view);
  const doubt = describeDoubt(task, view.state.cluster);
  if (report?.state === 'failed' || doubt?.reason === 'ImportFailed') {
    return { phase: 'failed', notes };
  }
  if (doubt !== null) return { phase: 'unverified', notes };
  if (report === null) return { phase: 'unknown', notes };
  const { lagBytes } = report;
  return { phase: 'following', notes, ...(lagBytes === undefined ? {} : { lagBytes }) };
}

/**
 * Returns the last change of primary as users should see it. The proof that a failover lost nothing
 * covers the commits of clients, but not the rows that were replicated from the source.
 */
export function getReportedLastChange(state: ClusterState): LastRoleChange | null {
  const { lastChange } = state;
  const isUnverified = state.import?.mayLackRows === true && isClosedForImport(state);
  return isUnverified && lastChange?.kind === 'failover' && lastChange.loss === 'none'
    ? { ...lastChange, loss: 'unknown' }
    : lastChange;
}

/** Whether the import is over, but the primary has not yet started to admit clients. */
export const isOpeningAfterImport = ({ state, primary }: ClusterView): boolean =>
  !isClosedForImport(state) && primary?.report?.isClosedToClients === true;

/** The source may still hold the endpoint's alias, and the first backup follows the cutover. */
const EXPECTED_REASONS: readonly Reason[] = [
  'Importing',
  'AwaitingCutover',
  'AliasInUse',
  'NoBackup',
];

/** Whether a condition is false only because a healthy import has not opened the cluster yet. */
export const isExpectedDuringImport = ({ reason }: { readonly reason: Reason }): boolean =>
  EXPECTED_REASONS.includes(reason);

interface Explanation {
  readonly reason: Reason;
  readonly message: string;
}

/** Explains why a copy may be incomplete although replication works. */
function describeDoubt(
  { lastCutover, differedIn, mayLackRows }: ImportTask,
  cluster: string,
): Explanation | null {
  if (lastCutover?.problem != null && lastCutover.id === differedIn) {
    const message = `${lastCutover.problem}. Otherwise, undo it and run: pgswarm cutover ${cluster}`;
    return { reason: 'ImportFailed', message };
  }
  if (mayLackRows !== true) return null;
  const message = `the copy may lack rows, because the cluster failed over while it followed the source. The source is not affected. Import again, or run pgswarm cutover ${cluster}, which compares all rows before it closes the source`;
  return { reason: 'ImportUnverified', message };
}

/** Names the ways out for a plain import whose source has changed. */
export const describeOutdatedCopy = (cluster: string, change: string): string =>
  `the cluster stays closed, because ${change}. To copy again, run pgswarm delete ${cluster} --volumes, stop the application or set bootstrap.import.follow, and apply the file. To open the copy as it is, run: pgswarm cutover ${cluster} --accept-data-loss`;

/** Explains why a cluster with an import does not accept clients. */
export function describeClosedImport(view: ClusterView): Explanation {
  const { cluster, import: task } = view.state;
  const report = findCurrentImportReport(view);
  if (isOpeningAfterImport(view)) {
    return { reason: 'Importing', message: 'waiting for the primary to admit clients' };
  }
  if (task?.phase === 'cancelled') {
    const message = `the import was cancelled, so the data is outdated. Remove it with: pgswarm delete ${cluster} --volumes`;
    return { reason: 'ImportCancelled', message };
  }
  if (report?.state === 'failed') return { reason: 'ImportFailed', message: report.message };
  if (task?.phase === 'following' && report?.state === 'following' && task.cutover === undefined) {
    const problem = task.lastCutover?.problem ?? null;
    const message =
      problem === null
        ? `the cluster follows the source and does not accept clients yet. To switch, run: pgswarm cutover ${cluster}`
        : `the cluster follows the source, but ${problem}. To retry, run: pgswarm cutover ${cluster}`;
    return describeDoubt(task, cluster) ?? { reason: 'AwaitingCutover', message };
  }
  const isWorking = report?.state === 'working' || report?.state === 'drained';
  return {
    reason: 'Importing',
    message: isWorking ? report.message : 'waiting for the primary to report on the import',
  };
}
