/** Rules that assign a requested backup to a server and record its result. */
import { readClusterFile } from '../../model/spec/former-defaults';
import { describeCorruption } from '../../databases/activity/corruption';
import {
  type BackupInstruction,
  type BackupRequest,
  type BackupResult,
  type BackupTask,
} from '../../model/types/backup';
import { nextBackupId } from '../../backups/names';
import {
  describeScheduleFailure,
  findBackupProblem,
  type BackupProblem,
} from '../../backups/health';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { type ServerView, type ClusterView } from '../../model/situation';
import {
  recordBackupStart,
  recordBackupResult,
  recordBackupRequest,
  recordBackupInterruption,
} from '../transitions/backups';
import { buildStateUpdateSteps, rule, type Rule } from './rule';
import { describeMissingProgress } from './task-progress';
import { isReplicatingAsConfigured } from '../../availability/replication/following';
import { findOperationBlocker } from '../../availability/operations/active';
import { hasIncrementalDefect } from '../../backups/incremental-defect';
import { findAutomaticBackup, isAutomaticBackupOutdated } from '../../backups/automatic';
import { describeFutileWait, findBackupInterruption } from '../../backups/interruptions';

/**
 * The request fields used to choose a server. `method` is optional because restore drills and
 * previews have no backup method.
 */
type ServerRequest = Pick<BackupRequest, 'server'> & Partial<Pick<BackupRequest, 'method'>>;

interface Choice {
  readonly server: ServerView;
  readonly order: BackupInstruction;
}

export const backupRules: readonly Rule[] = [
  rule<string>({
    id: 'backup-again',
    about:
      'Repeats a backup that was interrupted by a role change or by the failure of its server.',
    when: (view) => {
      const [begun, found] = [view.state.backup?.begun, findBackupInterruption(view)];
      return begun != null && found?.isRepeated === true
        ? `backup ${begun.order.id} on ${begun.server} was interrupted and will be repeated: ${found.because}`
        : null;
    },
    because: (message) => message,
    steps: (message, view) =>
      buildStateUpdateSteps(recordBackupInterruption(view.state), {
        summary: 'repeat the interrupted backup',
        message,
      }),
  }),
  rule<BackupResult>({
    id: 'backup-end',
    actsWhilePaused: true,
    about: 'Records the result of a completed or failed backup.',
    when: (view) => {
      const begun = view.state.backup?.begun ?? null;
      const server = view.servers.find(({ name }) => name === begun?.server);
      if (begun === null) return findUnstartableBackup(view);
      const { id } = begun.order;
      const result = { id, server: begun.server, at: view.situation.now };
      if (server === undefined) {
        return { ...result, problem: 'the server is no longer in the spec' };
      }
      const interruption = findBackupInterruption(view);
      if (interruption !== null) return { ...result, problem: interruption.because };
      const work = server.report?.backup;
      if (work?.id !== id || work.state === 'running') return null;
      return { ...result, problem: work.state === 'done' ? null : work.words };
    },
    because: (result) => describeResult(result),
    steps: (result, view) =>
      buildStateUpdateSteps(recordBackupResult(view.state, result), {
        summary: `record the result of backup ${result.id}`,
        message: describeResult(result),
      }),
  }),
  rule<BackupRequest>({
    id: 'backup-missing',
    about:
      'Requests a backup if a cluster with a schedule or an off-site store has no restorable one.',
    when: (view) => {
      const request = findAutomaticBackup(view);
      if (request === null || chooseBackupServer(view, request) === null) return null;
      return findOperationBlocker(view, 'backup') === null ? request : null;
    },
    because: (_, view) => `the cluster has no ${describeMissingBackup(view)} backup`,
    steps: (request, view) =>
      buildStateUpdateSteps(recordBackupRequest(view.state, request), {
        summary: `request a ${request.method} backup`,
        message: `requested a ${request.method} backup, because the cluster has no ${describeMissingBackup(view)} one`,
      }),
  }),
  rule<Choice>({
    id: 'backup-begin',
    about:
      'Starts a requested backup. By default, dumps run on the primary and other backups on a standby.',
    when: (view) => {
      const { backup } = view.state;
      if (backup === null || backup.begun !== null) return null;
      if (findOperationBlocker(view, 'backup') !== null) return null;
      const server = chooseBackupServer(view, backup.request);
      return server === null ? null : { server, order: orderFor(view, backup, server) };
    },
    because: ({ server, order }) => `${server.name} is available to take backup ${order.id}`,
    steps: ({ server: { name, asStandby }, order }, view) =>
      buildStateUpdateSteps(
        recordBackupStart(view.state, {
          server: name,
          order,
          term: view.state.term,
          isOnStandby: asStandby !== null,
        }),
        {
          summary: `take backup ${order.id} on ${name}`,
          message: `${name} started ${describe(order)}: ${order.because}`,
        },
      ),
  }),
  rule<BackupTask>({
    id: 'backup-waits',
    about: 'A backup is running or is waiting for an available server.',
    when: ({ state }) => state.backup,
    because: ({ begun, request }, view) => {
      if (begun === null) return `a backup is waiting ${describeTaskWait(view, 'backup', request)}`;
      const report = view.servers.find(({ name }) => name === begun.server)?.report ?? null;
      const progress =
        report?.backup?.id === begun.order.id
          ? report.backup.words
          : describeMissingProgress(report);
      return `${begun.server} is taking backup ${begun.order.id}: ${progress} (requested at ${request.at})`;
    },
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

/**
 * Chooses the server for a backup, unless the request names one. Servers that satisfy `isPreferred`
 * are considered first. To keep the load off the primary, a streaming standby that is not delayed
 * is used if possible. Dumps are the exception and run on the primary: a standby cannot read
 * unlogged tables, and a dump from a lagging standby cannot be brought up to date with WAL.
 */
export function chooseBackupServer(
  view: ClusterView,
  wanted: ServerRequest,
  isPreferred: (server: ServerView) => boolean = () => true,
  order: readonly ServerView[] = view.servers,
): ServerView | null {
  if (wanted.server !== null) {
    const named = view.servers.find(({ name }) => name === wanted.server);
    return named !== undefined && canTakeBackup(named, view) ? named : null;
  }
  if (wanted.method === 'dump') return view.primary?.asPrimary == null ? null : view.primary;
  const all = order.filter(
    (server) =>
      canTakeBackup(server, view) &&
      !hasDelayedReplay(server.spec) &&
      (!server.isRemoved || server === view.primary),
  );
  const intact = all.filter((server) => describeCorruption(server) === null);
  const usable = intact.length > 0 ? intact : all;
  const preferred = usable.filter(isPreferred);
  const candidates = preferred.length > 0 ? preferred : usable;
  return candidates.find(({ asStandby }) => asStandby !== null) ?? candidates[0] ?? null;
}

const describeMissingBackup = (view: ClusterView): string =>
  isAutomaticBackupOutdated(view) ? 'recent' : 'restorable';

function findUnstartableBackup(view: ClusterView): BackupResult | null {
  const request = view.state.backup?.request;
  const found = request === undefined ? null : findUnavailableServer(view, 'backup', request);
  return (
    found && { ...found, id: request?.interrupted?.at(-1) ?? 'not begun', at: view.situation.now }
  );
}

/** Only one request can be pending, so it must not wait indefinitely for the server that it names. */
export function findUnavailableServer(
  view: ClusterView,
  kind: 'backup' | 'drill',
  { server }: ServerRequest,
): { readonly server: string; readonly problem: string } | null {
  if (server === null || chooseBackupServer(view, { server }) !== null) return null;
  if (findOperationBlocker(view, kind) !== null) return null;
  const { schedules, drillSchedule } = view.state;
  const problem = describeFutileWait(
    view,
    server,
    kind === 'drill' ? [drillSchedule] : Object.values(schedules),
  );
  return problem === null ? null : { server, problem };
}

/** Completes the phrase "is waiting" for a backup or a restore drill that has not begun. */
export function describeTaskWait(
  view: ClusterView,
  kind: 'backup' | 'drill',
  { server, method }: ServerRequest,
): string {
  const blocker = findOperationBlocker(view, kind);
  if (blocker !== null) return `because ${blocker}`;
  return `for ${server ?? (method === 'dump' ? 'the primary' : 'a running server')}`;
}

/**
 * Whether the server can take a backup. It must be the primary, or a standby that accepts
 * connections, is replicating as configured and is not about to be recloned. With shared storage, only the primary qualifies.
 */
const canTakeBackup = (server: ServerView, view: ClusterView): boolean =>
  server.asPrimary !== null ||
  (server.asStandby !== null &&
    isReplicatingAsConfigured(server, view) &&
    view.state.reclones[server.name] === undefined &&
    view.state.storageMove?.server !== server.name &&
    server.asStandby.isWarm !== true);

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
    ...(delayMs === undefined ? {} : { delayMs }),
    id: nextBackupId(new Date(Date.parse(view.situation.now)), [
      ...everywhere.map(({ id }) => id),
      view.state.lastBackup?.id ?? '',
      ...(request.interrupted ?? []),
    ]),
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

const describe = ({ id, method, parent }: BackupInstruction): string =>
  parent === null
    ? `${method} backup ${id}`
    : `${method} backup ${id} (incremental, based on ${parent})`;

const describeResult = ({ id, server, problem }: BackupResult): string =>
  problem === null
    ? `backup ${id} completed on ${server} and was verified`
    : `backup ${id} on ${server} failed: ${problem}`;
