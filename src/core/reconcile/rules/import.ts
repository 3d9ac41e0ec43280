/** Rules that open a cluster after an import. The phases are described in `core/model/types/import.ts`. */
import { recordLoadedColumns } from '../../migration/major-upgrade/recomputation';
import {
  describeClosedImport,
  findCurrentImportReport,
  isOpeningAfterImport,
} from '../../migration/import/status';
import { isClosedForImport, setImportPhase } from '../../model/import-task';
import {
  type CutoverTask,
  type ImportPhase,
  type ImportReport,
  type ImportTask,
} from '../../model/types/import';
import { type ClusterView } from '../../model/situation';
import { type ClusterState } from '../../model/state';
import { recordTaskRequest } from '../transitions/tasks';
import { dismissEarlierLosses } from '../transitions/losses';
import { rule, type Rule } from './rule';
import { findOperationBlocker } from '../../availability/operations/active';
import { RECONNECTION_MS } from '../../model/types/backup';
import { BACKUP_RETRIES, buildBackupRequest } from '../../backups/backup';

/** The source may have been shut down right after the cutover, so the cleanup cannot wait forever. */
const CLEANUP_TIMEOUT_MS = 60 * 60_000;
const CLEANUP_NOTE =
  'The source could not be cleaned up. If it still exists, drop its replication slots whose names start with pgswarm_import_.';

interface Transition {
  readonly next: ImportTask;
  readonly message: string;
  /** Set if the rest of the state record changes too. */
  readonly state?: ClusterState;
}

function moveTo(
  view: ClusterView,
  task: ImportTask,
  phase: ImportPhase,
  message: string,
): Transition {
  const next = setImportPhase(task, phase, view.situation.now, message);
  // The values can be recomputed only once the cluster has been opened.
  const outdated = phase === 'done' ? view.primary?.report?.import?.outdatedColumns : undefined;
  return { next, message, ...(outdated && { state: recordLoadedColumns(view.state, outdated) }) };
}

function findCopyResult(view: ClusterView): Transition | null {
  const task = view.state.import;
  const report = findCurrentImportReport(view);
  if (task?.phase !== 'copied' || report === null) return null;
  const noted = { ...task, notes: report.notes };
  if (report.state === 'complete') return moveTo(view, noted, 'done', 'the import is complete');
  return report.lagBytes === undefined && report.isSourceOpen !== true
    ? null
    : moveTo(view, noted, 'following', 'the copy is complete, and now follows the source');
}

/**
 * Detects a cutover that a rolled-back state record lacks. A server older than 0.4.0 reports it only
 * as the completion of an order to follow.
 */
function findUnrecordedCutover(view: ClusterView): Transition | null {
  const task = view.state.import;
  const report = findCurrentImportReport(view);
  if (task === null || report?.state !== 'complete') return null;
  const isCutOver =
    task.phase === 'following' || (task.phase === 'cancelling' && report.isCutOver === true);
  return isCutOver
    ? moveTo(view, task, 'opened', 'the data shows that the cutover has already succeeded')
    : null;
}

/** The primary does not admit clients if a user has reopened the source since it was drained. */
function findReopenedSource(view: ClusterView): Transition | null {
  const report = findCurrentImportReport(view);
  if (view.state.import?.phase !== 'opened' || report?.isSourceOpen !== true) return null;
  const { openedAt: _, lastCutover, ...task } = view.state.import;
  const problem = `the cutover failed: ${report.message}`;
  const failed = { ...task, lastCutover: { id: lastCutover?.id ?? '', problem } };
  return moveTo(view, failed, 'following', problem);
}

function findCutoverResult(view: ClusterView): Transition | null {
  const task = view.state.import;
  if (task?.cutover?.begun === undefined) return null;
  const { id, begun } = task.cutover;
  const interruption = findInterruption(begun, view);
  if (interruption !== null) {
    return moveTo(view, task, 'following', `the cutover was interrupted: ${interruption}`);
  }
  const report = findCurrentImportReport(view);
  if (report?.state === 'failed') {
    const failed = report.isDifferent === true ? { ...task, differedIn: id } : task;
    return moveTo(view, failed, 'following', `the cutover failed: ${report.message}`);
  }
  return report?.state === 'drained' ? commitCutover(view, task, report) : null;
}

function commitCutover(view: ClusterView, task: ImportTask, report: ImportReport): Transition {
  const { missing } = report;
  const source = missing === undefined ? 'the source is closed' : 'the data loss was accepted';
  const { next, message } = moveTo(
    view,
    { ...withCutoverPosition(task, report, view), notes: report.notes, isBackupDue: true },
    'opened',
    `${source}, and the cluster is being opened to clients`,
  );
  // The comparison has shown that earlier failovers lost none of the source's rows.
  if (missing === undefined) return { next, message, state: dismissEarlierLosses(view.state) };
  const lastCutover = { id: task.cutover?.id ?? '', problem: null, missing };
  return { next: { ...next, lastCutover }, message };
}

/** Earlier backups lack the source's sequence values. */
function findFirstBackup(view: ClusterView): Transition | null {
  const { state, primary, situation } = view;
  if (state.import?.isBackupDue !== true || state.backup !== null) return null;
  if (isClosedForImport(state) || isOpeningAfterImport(view) || primary?.asPrimary == null) {
    return null;
  }
  const { isBackupDue: _, ...next } = state.import;
  return {
    next,
    message: 'requested a backup of the imported data',
    state: recordTaskRequest(
      state,
      buildBackupRequest({
        by: 'the cutover',
        retries: BACKUP_RETRIES,
        at: situation.now,
        delayMs: RECONNECTION_MS,
      }),
    ),
  };
}

function withCutoverPosition(
  task: ImportTask,
  { drainedLsn: lsn }: ImportReport,
  { primary }: ClusterView,
): ImportTask {
  const timeline = primary?.asPrimary?.timeline;
  return lsn === undefined || timeline === undefined
    ? task
    : { ...task, openedAt: { timeline, lsn } };
}

/** A different primary may lack changes that the cutover has already verified. */
function findInterruption(
  { server, bootId, term }: NonNullable<CutoverTask['begun']>,
  { state, primary }: ClusterView,
): string | null {
  if (state.term !== term || state.change !== null) return 'the primary is being changed';
  if (state.fenced.includes(server)) return `${server} was fenced`;
  // An older CLI can pause the cluster during a cutover.
  if (state.paused !== null) return 'the cluster was paused';
  const isSameBoot = (primary?.report?.bootId ?? bootId) === bootId;
  return isSameBoot ? null : `the instance manager of ${server} restarted`;
}

function findCutoverStart(view: ClusterView): Transition | null {
  const { state, primary } = view;
  const { import: task, term } = state;
  const report = primary?.asPrimary == null ? null : primary.report;
  if (task?.cutover === undefined || task.cutover.begun !== undefined) return null;
  if (report === null || findOperationBlocker(view, 'cutover') !== null) return null;
  const { server, bootId } = report;
  return {
    next: { ...task, cutover: { ...task.cutover, begun: { server, bootId, term } } },
    message: `${server} started the cutover`,
  };
}

function findCleanupResult(view: ClusterView): Transition | null {
  const task = view.state.import;
  const state = findCurrentImportReport(view)?.state;
  const isComplete = state === 'complete';
  if (task?.phase === 'cancelling' && isComplete) {
    return moveTo(view, task, 'cancelled', 'the import was cancelled and removed from the source');
  }
  if (task?.phase !== 'opened') return null;
  if (isComplete) return moveTo(view, task, 'done', 'the import is complete');
  // Without the order, the primary would admit clients before it has checked that the source is
  // closed, removed the subscriptions and restored forced row-level security.
  if (state !== 'failed' || isOpeningAfterImport(view)) return null;
  return Date.parse(view.situation.now) - Date.parse(task.since) > CLEANUP_TIMEOUT_MS
    ? moveTo(view, { ...task, notes: [...task.notes, CLEANUP_NOTE] }, 'done', CLEANUP_NOTE)
    : null;
}

const transitionRule = (
  id: string,
  about: string,
  when: (view: ClusterView) => Transition | null,
): Rule =>
  rule<Transition>({
    id,
    about,
    when,
    because: ({ message }) => message,
    update: ({ next, message, state }, view) => ({
      next: { ...(state ?? view.state), import: next },
      summary: 'record the state of the import',
      message,
    }),
  });

const cutoverEndRules: readonly Rule[] = [
  transitionRule(
    'cutover-found',
    'Opens the cluster if its data shows a cutover that the state record lacks.',
    findUnrecordedCutover,
  ),
  transitionRule(
    'cutover-revert',
    'Returns to following if the source was reopened before the primary admitted clients.',
    findReopenedSource,
  ),
  transitionRule(
    'cutover-end',
    'Opens the cluster once the source is closed and its last change is applied, or abandons a failed cutover so that the source is reopened.',
    findCutoverResult,
  ),
];

export const importRules: readonly Rule[] = [
  // A cutover must end, because neither the source nor the cluster accepts clients until it does.
  ...cutoverEndRules.map((each): Rule => ({ ...each, actsWhilePaused: true })),
  transitionRule('cutover-begin', 'Starts a requested cutover on the primary.', findCutoverStart),
  transitionRule(
    'import-copied',
    'Opens the cluster after a plain import, or records that it follows the source.',
    findCopyResult,
  ),
  transitionRule('import-backup', 'Requests a backup after a cutover.', findFirstBackup),
  transitionRule(
    'import-end',
    "Records that the import's slots and publications have been removed from the source.",
    findCleanupResult,
  ),
];

export const importWaitRules: readonly Rule[] = [
  rule<ReturnType<typeof describeClosedImport>>({
    id: 'import-waits',
    about: 'The cluster holds an import and does not accept clients yet.',
    when: (view) =>
      (isClosedForImport(view.state) || isOpeningAfterImport(view)) &&
      view.primary?.asPrimary != null
        ? describeClosedImport(view)
        : null,
    because: ({ message }) => message,
    condition: ({ reason }) => ({ type: 'Ready', reason }),
  }),
];
