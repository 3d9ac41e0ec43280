/** Decides whether a lost server or a role change has interrupted a task, and whether it is repeated. */
import { type ClusterView, type ServerView } from '../model/situation';
import { formatDuration } from '../base/quantities';
import { isPhysicalBackup } from './backup';
import { type BackupAttempt, type DumpLoadAttempt } from '../model/types/backup';
import { type ScratchRestoreAttempt } from '../model/types/restore';
import {
  findReportedFailure,
  findTaskProgress,
  findTaskServer,
  type ProgressIn,
  type TaskSlot,
} from './tasks';

export interface Interruption {
  readonly because: string;
  /** False if the task fails instead. */
  readonly isRepeated: boolean;
  readonly prefersPrimary?: true;
}

/** Long enough that a brief outage of the network does not discard hours of work. */
const PATIENCE_MS = 2 * 60_000;
/**
 * The backup itself may be what brings its server down. Scratch restores have no limit, because
 * they yield to all other work.
 */
const MAX_BACKUP_REPETITIONS = 3;

const isRunning = ({ asPrimary, asStandby }: ServerView): boolean =>
  (asPrimary ?? asStandby) !== null;

const isDown = (server: ServerView): boolean =>
  !isRunning(server) && (server.report?.postgres.state ?? 'unknown') !== 'unknown';

/** If no server is running, giving up gains nothing, and the leader itself may be isolated. */
function describeSilence(
  { name, report, lastSeenMs }: ServerView,
  view: ClusterView,
): string | null {
  const silentMs = view.nowMs - (lastSeenMs ?? view.situation.observation.leadingSinceMs);
  return report === null && silentMs >= PATIENCE_MS && view.servers.some(isRunning)
    ? `${name} has not reported for ${formatDuration(PATIENCE_MS)}`
    : null;
}

const hasRoleChangedSince = ({ state }: ClusterView, term: number | null): boolean =>
  state.change !== null || (term ?? state.term) !== state.term;

/** A listed backup is being verified, which does not need PostgreSQL. */
const isCopying = ({ lastReport }: ServerView, id: string): boolean =>
  lastReport?.backups.some((each) => each.id === id) !== true;

export function findTaskInterruption(view: ClusterView, slot: TaskSlot): Interruption | null {
  const task = view.state[slot];
  if (task?.begun == null) return null;
  const { request, begun } = task;
  if ('bootId' in begun) return findLoadInterruption(view, begun);
  const server = findTaskServer(view, slot);
  if (server === undefined) {
    return { because: `${begun.server} is no longer in the spec`, isRepeated: false };
  }
  const silence = describeSilence(server, view);
  const progress = findTaskProgress(view, slot);
  const because = silence ?? describeLostAttempt(view, begun, server, progress);
  if (because === null) return null;
  if (!('method' in request)) return { because, isRepeated: true };
  const mayRepeat = request.interrupted.length < MAX_BACKUP_REPETITIONS;
  if (hasRoleChangedSince(view, begun.term)) return { because, isRepeated: mayRepeat };
  if (progress?.state === 'given up') {
    return request.server === null
      ? { because, isRepeated: mayRepeat, prefersPrimary: true }
      : { because: `${because}. Name a different server, or none`, isRepeated: false };
  }
  // Without a role change, the user decides whether a different server should bear the load.
  const isWanted = silence === null || (request.schedule ?? request.retries) !== null;
  return { because, isRepeated: isWanted && mayRepeat };
}

/**
 * A load is never repeated (see `load.ts`). Nor is it given up while the primary is silent, because
 * it may still replace the database.
 */
function findLoadInterruption(
  { state, primary }: ClusterView,
  { server, bootId }: DumpLoadAttempt,
): Interruption | null {
  const isPrimary = primary?.name === server;
  if (isPrimary && (primary.report?.bootId ?? bootId) === bootId) return null;
  const cause = isPrimary ? 'the instance manager restarted' : `${server} is no longer the primary`;
  const hint = `check database ${state.load?.request.database ?? ''}, and load the dump again if necessary`;
  return { because: `${cause}; ${hint}`, isRepeated: false };
}

function describeLostAttempt(
  view: ClusterView,
  begun: BackupAttempt | ScratchRestoreAttempt,
  server: ServerView,
  progress: ProgressIn<TaskSlot>,
): string | null {
  if (progress === null) {
    return isDown(server) ? `PostgreSQL is not running on ${server.name}` : null;
  }
  const { state, words } = progress;
  if (state === 'given up') return words;
  if (findReportedFailure(progress) !== null) {
    if (hasRoleChangedSince(view, begun.term)) return `the primary changed (${words})`;
    // A scratch restore runs its own PostgreSQL, so a stopped server does not explain its failure.
    return 'isOnStandby' in begun && isDown(server) ? words : null;
  }
  return state === 'running' && 'isOnStandby' in begun && isDoomedByPromotion(begun, server)
    ? `${server.name} was promoted`
    : null;
}

/** PostgreSQL rejects such a backup only after it has copied everything (`do_pg_backup_stop`). */
const isDoomedByPromotion = ({ order, isOnStandby }: BackupAttempt, server: ServerView): boolean =>
  isOnStandby === true &&
  server.asPrimary !== null &&
  isPhysicalBackup(order.method) &&
  isCopying(server, order.id);

/** Returns why a request stops waiting for the unavailable server that it names, or null if it waits. */
export function describeFutileWait(
  view: ClusterView,
  name: string,
  schedules: readonly ({ readonly nextDueAt: string | null } | null)[],
): string | null {
  const server = view.servers.find((each) => each.name === name);
  if (server === undefined) return `${name} is no longer in the spec`;
  const limitMs = Date.parse(view.situation.now) - PATIENCE_MS;
  const isDelaying = schedules.some(
    (each) => each?.nextDueAt != null && Date.parse(each.nextDueAt) <= limitMs,
  );
  return (
    describeSilence(server, view) ??
    (isDelaying ? `${name} is unavailable, and a scheduled run is waiting` : null)
  );
}

/** Names the backup that a promotion of `target` will end. */
export function buildBackupWarnings(view: ClusterView, target: string): readonly string[] {
  const { state } = view;
  const [begun, server] = [state.backup?.begun, findTaskServer(view, 'backup')];
  if (begun == null || server === undefined) return [];
  const { id, method } = begun.order;
  const isEnded =
    server.name === state.primary || (server.name === target && isPhysicalBackup(method));
  return isEnded && isCopying(server, id)
    ? [
        `The promotion will interrupt ${method} backup ${id} on ${server.name}, which must then start over.`,
      ]
    : [];
}
