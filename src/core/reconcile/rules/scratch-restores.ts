/** Rules that run restore drills and previews, and report the result of the last drill. */
import { nextBackupId } from '../../backups/names';
import { type BackupSummary } from '../../model/types/backup';
import { hasReached, positionAt } from '../../postgres/position';
import {
  NOTHING_RESTORED,
  formatRestoreOutcome,
  PREVIEW_LIFETIME_MS,
} from '../../backups/restore/scratch-restore';
import {
  type RestorePoint,
  type ScratchRestoreInstruction,
  type ScratchRestoreProgress,
  type ScratchRestoreRequest,
  type ScratchRestoreResult,
} from '../../model/types/restore';
import { type ServerView, type ClusterView } from '../../model/situation';
import { recordScratchRestoreResult } from '../transitions/backups';
import { rule, type Rule } from './rule';
import { findTaskServer, SCRATCH_RESTORES } from '../../backups/tasks';
import { chooseTaskServer } from '../task-servers';
import { buildTaskRules } from './tasks';

export const scratchRestoreRules: readonly Rule[] = [
  ...buildTaskRules({
    ...SCRATCH_RESTORES,
    subject: 'a restore drill or preview',
    isRepeatable: true,
    assign: (view, { request }) => {
      const server = chooseTaskServer(
        view,
        request,
        (each) => request.isRemote || hasBackup(each, request),
        request.kind === 'drill' && !request.isRemote ? orderForDrill(view) : view.servers,
      );
      const [{ term }, at] = [view.state, view.situation.now];
      return server && { server: server.name, order: orderFor(view, request), term, at };
    },
    hasExpired: isPreviewExpired,
    recordEnd: (state, { problem: message, ...end }, progress) => {
      const problem = message === null ? null : ({ reason: 'ServerGone', message } as const);
      const outcome = progress?.outcome ?? { ...NOTHING_RESTORED, problem };
      const isRemote = state.scratchRestore?.begun?.order.isRemote === true;
      return recordScratchRestoreResult(state, {
        ...end,
        ...(isRemote && { isRemote }),
        ...outcome,
      });
    },
    describeSuccess: ({ request }, progress) =>
      request.kind === 'preview'
        ? 'has ended'
        : `restored the data ${formatRestoreOutcome(progress?.outcome ?? NOTHING_RESTORED)}`,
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
const hasBackup = ({ report }: ServerView, { backup, target }: ScratchRestoreRequest): boolean =>
  (report?.backups ?? []).some(
    (each) =>
      each.method !== 'dump' &&
      each.verification?.problem == null &&
      (backup ?? each.id) === each.id &&
      isBefore(each, target.point),
  );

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

/**
 * Whether the preview has expired, which happens `PREVIEW_LIFETIME_MS` after it becomes ready. If
 * the server does not report the preview as ready, the lifetime is measured from the server's last
 * report instead.
 */
function isPreviewExpired(view: ClusterView, progress: ScratchRestoreProgress | null): boolean {
  const { state, situation, nowMs } = view;
  const begun = state.scratchRestore?.begun;
  if (begun?.order.kind !== 'preview' || progress?.isDumping === true) return false;
  if (progress?.state === 'ready') {
    const { unpackMs, recoverMs } = (progress.outcome ?? NOTHING_RESTORED).durations;
    const ageMs = Date.parse(situation.now) - Date.parse(begun.at);
    return ageMs - unpackMs - recoverMs > PREVIEW_LIFETIME_MS;
  }
  const lastSeenMs = findTaskServer(view, 'scratchRestore')?.lastSeenMs;
  return nowMs - (lastSeenMs ?? situation.observation.leadingSinceMs) > PREVIEW_LIFETIME_MS;
}

/**
 * Builds the `ScratchRestoreInstruction` that tells a server to run a drill or preview. Each
 * attempt gets a new ID, so that reports from earlier attempts are ignored.
 */
function orderFor(view: ClusterView, request: ScratchRestoreRequest): ScratchRestoreInstruction {
  const { kind, target, backup, isRemote, upgrade, isForDump } = request;
  const id = `${kind}-${nextBackupId(new Date(Date.parse(view.situation.now)), [])}`;
  const query = kind === 'drill' ? (view.spec.backup.drill?.query ?? null) : null;
  return { id, kind, target, backup, query, isRemote, upgrade, isForDump };
}
