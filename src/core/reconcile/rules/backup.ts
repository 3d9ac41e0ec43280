/** Rules that assign a requested backup to a server and record its result. */
import { readClusterFile } from '../../model/spec/former-defaults';
import {
  type BackupInstruction,
  type BackupRequest,
  type BackupTask,
} from '../../model/types/backup';
import { nextBackupId } from '../../backups/names';
import {
  describeScheduleFailure,
  findBackupProblem,
  type BackupProblem,
} from '../../backups/health';
import { type ServerView, type ClusterView } from '../../model/situation';
import { recordBackupResult } from '../transitions/backups';
import { rule, type Rule } from './rule';
import { findOperationBlocker } from '../../availability/operations/active';
import { hasIncrementalDefect } from '../../backups/incremental-defect';
import { findAutomaticBackup, isAutomaticBackupOutdated } from '../../backups/automatic';
import { TASK_KINDS } from '../../backups/tasks';
import { chooseTaskServer } from '../task-servers';
import { recordTaskRequest } from '../transitions/tasks';
import { buildTaskRules } from './tasks';

/** How long a standby may lag before the primary takes the backup instead. */
const REPLAY_TIMEOUT_MS = 7000;
/** A named server has no substitute, so it may outlast a long query or a bulk load. */
const NAMED_REPLAY_TIMEOUT_MS = 10 * 60_000;

export const backupRules: readonly Rule[] = [
  rule<BackupRequest>({
    id: 'backup-missing',
    about:
      'Requests a backup if a cluster with a schedule or an off-site store has no restorable one.',
    when: (view) => {
      const request = findAutomaticBackup(view);
      if (request === null || chooseTaskServer(view, request) === null) return null;
      return findOperationBlocker(view, 'backup') === null ? request : null;
    },
    because: (_, view) => `the cluster has no ${describeMissingBackup(view)} backup`,
    update: (request, view) => ({
      next: recordTaskRequest(view.state, request),
      summary: `request a ${request.method} backup`,
      message: `requested a ${request.method} backup, because the cluster has no ${describeMissingBackup(view)} one`,
    }),
  }),
  ...buildTaskRules({
    ...TASK_KINDS.backup,
    subject: 'a backup',
    isRepeatable: true,
    assign: (view, task) => {
      const server = chooseTaskServer(
        view,
        task.request,
        (each) => task.request.prefersPrimary !== true || each === view.primary,
      );
      if (server === null) return null;
      const [order, isOnStandby] = [orderFor(view, task, server), server.asStandby !== null];
      return { server: server.name, order, term: view.state.term, isOnStandby };
    },
    recordEnd: recordBackupResult,
    describeSuccess: () => 'completed and was verified',
  }),
  rule<BackupProblem>({
    id: 'backup-not-recent',
    about:
      'The last backup failed, a schedule has an unresolved failure, or a scheduled backup is overdue.',
    when: ({ state, situation }) => {
      const failures = state.scheduleFailures;
      if (failures.length > 0) {
        return {
          reason: 'BackupFailed',
          message: failures.map(describeScheduleFailure).join('; '),
        };
      }
      const dueAt = Object.values(state.schedules).flatMap(({ nextDueAt }) => nextDueAt ?? []);
      return findBackupProblem(state.lastBackup, dueAt, situation.now);
    },
    because: ({ message }, { spec, state }) => {
      const method = state.scheduleFailures[0]?.method ?? state.lastBackup?.method ?? 'base';
      const option = method === 'base' ? '' : ` --method ${method}`;
      return `${message}; to take a backup, run: pgswarm backup ${spec.cluster}${option}`;
    },
    condition: ({ reason }) => ({ type: 'BackupRecent', reason }),
  }),
];

const describeMissingBackup = (view: ClusterView): string =>
  isAutomaticBackupOutdated(view) ? 'recent' : 'restorable';

function orderFor(
  view: ClusterView,
  { request }: BackupTask,
  server: ServerView,
): BackupInstruction {
  const { method, format, bytesPerSecondMax, by, delayMs } = request;
  const everywhere = view.servers.flatMap(({ report }) => report?.backups ?? []);
  const primaryVersion = view.servers
    .flatMap(({ asPrimary, asStandby }) => (asPrimary ?? asStandby)?.version ?? [])
    .find(hasIncrementalDefect);
  return {
    ...(primaryVersion === undefined ? {} : { primaryVersion }),
    ...(delayMs === 0 ? {} : { delayMs }),
    id: nextBackupId(new Date(Date.parse(view.situation.now)), [
      ...everywhere.map(({ id }) => id),
      view.state.lastBackup?.id ?? '',
      ...request.interrupted,
    ]),
    replayTimeoutMs:
      request.server === null
        ? REPLAY_TIMEOUT_MS
        : NAMED_REPLAY_TIMEOUT_MS + (server.spec.delayed?.applyDelayMs ?? 0),
    method,
    format: method === 'snapshot' ? 'plain' : format,
    bytesPerSecondMax,
    compression: view.spec.archive.compression,
    parent: request.incremental ? newestVerifiedBaseBackup(server) : null,
    because: `requested by ${by}`,
    spec: readClusterFile(view.situation.record),
  };
}

/**
 * The parent for an incremental backup. Null if the server has no verified base backup, in which
 * case a full backup is taken.
 */
function newestVerifiedBaseBackup({ report }: ServerView): string | null {
  const base = (report?.backups ?? []).filter(
    ({ method, verification, isUnverified }) =>
      method === 'base' && verification?.problem == null && isUnverified !== true,
  );
  return base.toSorted((a, b) => (a.startedAt < b.startedAt ? -1 : 1)).at(-1)?.id ?? null;
}
