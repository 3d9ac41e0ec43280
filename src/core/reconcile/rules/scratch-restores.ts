/** Rules that run restore drills and previews, and report the result of the last drill. */
import { nextBackupId } from '../../backups/names';
import { type BackupSummary } from '../../model/types/backup';
import { hasReached, positionAt } from '../../postgres/position';
import { PROTOCOL_0_2_0 } from '../../model/protocol';
import {
  describeScratchRestore,
  ZERO_RESTORE_DURATIONS,
  formatRestoreOutcome,
  PREVIEW_LIFETIME_MS,
} from '../../backups/restore/scratch-restore';
import {
  type RestorePoint,
  type ScratchRestoreInstruction,
  type ScratchRestoreOutcome,
  type ScratchRestoreProgress,
  type ScratchRestoreResult,
  type ScratchRestoreTask,
} from '../../model/types/restore';
import { type ServerView, type ClusterView } from '../../model/situation';
import {
  recordScratchRestoreStart,
  recordScratchRestoreResult,
  recordScratchRestoreRequest,
} from '../transitions/backups';
import { chooseBackupServer, describeTaskWait, findUnavailableServer } from './backup';
import { buildStateUpdateSteps, rule, type Rule } from './rule';
import { describeMissingProgress } from './task-progress';
import { findOperationBlocker } from '../../availability/operations/active';
import { findScratchRestoreInterruption } from '../../backups/interruptions';

type StartedRestore = NonNullable<ScratchRestoreTask['begun']>;

interface Choice {
  readonly server: ServerView;
  readonly order: ScratchRestoreInstruction;
}

export const scratchRestoreRules: readonly Rule[] = [
  rule<ScratchRestoreResult>({
    id: 'rehearsal-end',
    actsWhilePaused: true,
    about: 'Records the result when a restore drill finishes, or when a preview fails or expires.',
    when: (view) => {
      const begun = view.state.scratchRestore?.begun ?? null;
      if (begun === null) return findUnstartableRestore(view);
      const outcome = outcomeOf(view, begun);
      if (outcome === null) return null;
      const { id, isRemote } = begun.order;
      const from = isRemote === true ? { isRemote } : {};
      return { id, server: begun.server, ...from, at: view.situation.now, ...outcome };
    },
    because: (result, { state }) => describeResult(result, state.scratchRestore),
    steps: (result, view) =>
      buildStateUpdateSteps(recordScratchRestoreResult(view.state, result), {
        summary: `record the result of ${describeTask(view.state.scratchRestore)}`,
        message: describeResult(result, view.state.scratchRestore),
      }),
  }),
  rule<ScratchRestoreTask>({
    id: 'rehearsal-again',
    about:
      'Retries a restore drill or preview that was interrupted by a role change, by the failure of its server or by higher-priority work.',
    when: (view) =>
      findScratchRestoreInterruption(view) === null ? null : view.state.scratchRestore,
    because: (task, view) => describeAbort(task, view),
    steps: (task, view) =>
      buildStateUpdateSteps(recordScratchRestoreRequest(view.state, task.request), {
        summary: `retry ${describeScratchRestore(task.request)}`,
        message: describeAbort(task, view),
      }),
  }),
  rule<Choice>({
    id: 'rehearsal-begin',
    about: 'Starts a requested restore drill or preview, preferably on a standby.',
    when: (view) => {
      const { scratchRestore } = view.state;
      if (scratchRestore === null || scratchRestore.begun !== null) return null;
      if (findOperationBlocker(view, 'drill') !== null) return null;
      const { request } = scratchRestore;
      const { isRemote = false } = request;
      const server = chooseBackupServer(
        view,
        request,
        (each) => (isRemote ? supportsOffSiteDrills(each) : hasBackup(each, request)),
        request.kind === 'drill' && !isRemote ? orderForDrill(view) : view.servers,
      );
      if (server === null || (isRemote && !supportsOffSiteDrills(server))) return null;
      return { server, order: orderFor(view, scratchRestore) };
    },
    because: ({ server, order }) =>
      `${server.name} is available to run ${describeScratchRestore(order)}`,
    steps: ({ server: { name: server }, order }, view) =>
      buildStateUpdateSteps(
        recordScratchRestoreStart(view.state, {
          server,
          order,
          term: view.state.term,
          at: view.situation.now,
        }),
        {
          summary: `start ${describeScratchRestore(order)} on ${server}`,
          message: `${server} started ${describeScratchRestore(order)}, requested by ${view.state.scratchRestore?.request.by ?? ''}`,
        },
      ),
  }),
  rule<ScratchRestoreTask>({
    id: 'rehearsal-waits',
    about:
      'A restore drill or preview is running or waiting for a server, or a preview is open for inspection.',
    when: ({ state }) => state.scratchRestore,
    because: ({ begun, request }, view) =>
      begun === null
        ? `${describeScratchRestore(request)} is waiting ${describeTaskWait(view, 'drill', request)}`
        : `${describeScratchRestore(request)} on ${begun.server}: ${describeProgress(view)}`,
  }),
  rule<ScratchRestoreResult>({
    id: 'drill-failed',
    about: 'The last restore drill failed.',
    when: ({ state: { lastDrill } }) => (lastDrill?.problem == null ? null : lastDrill),
    because: ({ server, at, problem, isRemote }) =>
      `the last ${isRemote === true ? 'off-site ' : ''}restore drill failed on ${server} at ${at}: ${problem?.message ?? ''}`,
    condition: ({ problem }) => ({
      type: 'RestoreDrill',
      reason: problem?.reason ?? 'DrillFailed',
    }),
  }),
];

/**
 * A drill tests one archive, so the servers take turns. A server keeps its turn after a failure,
 * because a success elsewhere would clear the condition without showing that the archive is usable.
 */
function orderForDrill({ servers, state: { lastDrill } }: ClusterView): readonly ServerView[] {
  const last = servers.findIndex(({ name }) => name === lastDrill?.server);
  const next = last >= 0 && lastDrill?.problem !== null ? last : last + 1;
  return [...servers.slice(next), ...servers.slice(0, next)];
}

/**
 * Whether the server has a physical backup that precedes the recovery target. A server that has
 * lost its volumes may have none. Dumps do not count, because a data directory cannot be restored
 * from a dump.
 */
const hasBackup = (
  { report }: ServerView,
  { backup, target }: ScratchRestoreTask['request'],
): boolean =>
  (report?.backups ?? []).some(
    (each) =>
      each.method !== 'dump' &&
      each.verification?.problem == null &&
      (backup ?? each.id) === each.id &&
      isBefore(each, target.point),
  );

const supportsOffSiteDrills = ({ report }: ServerView): boolean =>
  (report?.protocol ?? 1) >= PROTOCOL_0_2_0;

/**
 * Whether the backup ends before the recovery target. Returns true if this cannot be determined
 * without replaying WAL.
 */
function isBefore({ wal, stoppedAt }: BackupSummary, point: RestorePoint): boolean {
  if (point.kind === 'time') return Date.parse(stoppedAt) <= Date.parse(point.time);
  if (point.kind !== 'lsn' || wal === null) return true;
  // Only the server knows whether the target's history includes the backup.
  return hasReached(positionAt(wal, point.lsn), positionAt(wal, wal.stopLsn), {
    diverged: false,
    unknown: true,
  });
}

const NOTHING_RESTORED = { backup: null, restoredTo: null, durations: ZERO_RESTORE_DURATIONS };

function findUnstartableRestore(view: ClusterView): ScratchRestoreResult | null {
  const { scratchRestore } = view.state;
  const found = scratchRestore && findUnavailableServer(view, 'drill', scratchRestore.request);
  if (found === null) return null;
  const problem = { reason: 'ServerGone', message: found.problem } as const;
  return {
    ...NOTHING_RESTORED,
    id: 'not begun',
    server: found.server,
    at: view.situation.now,
    problem,
  };
}

function outcomeOf(view: ClusterView, begun: StartedRestore): ScratchRestoreOutcome | null {
  const { server, order } = begun;
  if (!view.servers.some(({ name }) => name === server)) {
    const message = `server ${server} is no longer in the spec`;
    return { ...NOTHING_RESTORED, problem: { reason: 'ServerGone', message } };
  }
  const work = workOf(view, begun);
  const outcome = work?.outcome ?? { ...NOTHING_RESTORED, problem: null };
  if (work?.state === 'ended') {
    return findScratchRestoreInterruption(view) === null ? outcome : null;
  }
  return order.kind === 'preview' && isPreviewExpired(view, begun, work) ? outcome : null;
}

/**
 * Whether the preview has expired, which happens `PREVIEW_LIFETIME_MS` after it becomes ready. If
 * the server does not report the preview as ready, the lifetime is measured from the server's last
 * report instead.
 */
function isPreviewExpired(
  view: ClusterView,
  { server, at }: StartedRestore,
  work: ScratchRestoreProgress | null,
): boolean {
  const { situation, servers, nowMs } = view;
  if (work?.isDumping === true) return false;
  if (work?.state === 'ready') {
    const { unpackMs, recoverMs } = work.outcome?.durations ?? ZERO_RESTORE_DURATIONS;
    return Date.parse(situation.now) - Date.parse(at) - unpackMs - recoverMs > PREVIEW_LIFETIME_MS;
  }
  const lastSeenMs = servers.find(({ name }) => name === server)?.lastSeenMs;
  return nowMs - (lastSeenMs ?? situation.observation.leadingSinceMs) > PREVIEW_LIFETIME_MS;
}

function workOf(
  { servers }: ClusterView,
  { server, order }: StartedRestore,
): ScratchRestoreProgress | null {
  const work = servers.find(({ name }) => name === server)?.report?.scratchRestore ?? null;
  return work?.id === order.id ? work : null;
}

function describeProgress(view: ClusterView): string {
  const begun = view.state.scratchRestore?.begun ?? null;
  if (begun === null) return 'not started yet';
  const report = view.servers.find(({ name }) => name === begun.server)?.report ?? null;
  return workOf(view, begun)?.words ?? describeMissingProgress(report);
}

/**
 * Builds the `ScratchRestoreInstruction` that tells a server to run a drill or preview. Each
 * attempt gets a new ID, so that reports from earlier attempts are ignored.
 */
function orderFor(view: ClusterView, { request }: ScratchRestoreTask): ScratchRestoreInstruction {
  const { kind, target, backup, isRemote, upgrade, isForDump } = request;
  const { now } = view.situation;
  const id = `${kind}-${nextBackupId(new Date(Date.parse(now)), [])}`;
  const query = kind === 'drill' ? (view.spec.backup.drill?.query ?? null) : null;
  return {
    id,
    kind,
    target,
    backup,
    query,
    ...(isRemote === true ? { isRemote } : {}),
    ...(upgrade === undefined ? {} : { upgrade }),
    ...(isForDump === true ? { isForDump } : {}),
  };
}

const describeAbort = ({ request, begun }: ScratchRestoreTask, view: ClusterView): string =>
  `${describeScratchRestore(request)} on ${begun?.server ?? ''} was aborted: ${findScratchRestoreInterruption(view) ?? ''}`;

const describeTask = (task: ScratchRestoreTask | null): string =>
  task === null ? 'a restore drill or preview' : describeScratchRestore(task.request);

function describeResult(result: ScratchRestoreResult, task: ScratchRestoreTask | null): string {
  const { server, problem } = result;
  const what = `${describeTask(task)} on ${server}`;
  if (problem !== null) return `${what} failed: ${problem.message}`;
  if (task?.request.kind === 'preview') return `${what} has ended`;
  return `${what} restored the data ${formatRestoreOutcome(result)}`;
}
