/** Decides whether a lost server or a role change has interrupted a backup, a drill or a preview. */
import { type ClusterView, type ServerView } from '../model/situation';
import { formatDuration } from '../base/quantities';
import { isPhysicalBackup } from './backup';
import { type BackupTask } from '../model/types/backup';
import { type ScratchRestoreTask } from '../model/types/restore';

export interface Interruption {
  readonly because: string;
  /** False if the task fails instead. */
  readonly isRepeated: boolean;
}

/** Long enough that a brief outage of the network does not discard hours of work. */
const PATIENCE_MS = 2 * 60_000;
/** The backup itself may be what brings its server down. */
const MAX_REPETITIONS = 3;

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

const hasRoleChangedSince = ({ state }: ClusterView, term = state.term): boolean =>
  state.change !== null || term !== state.term;

/** A listed backup is being verified, which does not need PostgreSQL. */
const isCopying = ({ lastReport }: ServerView, id: string): boolean =>
  lastReport?.backups.some((each) => each.id === id) !== true;

export function findBackupInterruption(view: ClusterView): Interruption | null {
  const { backup } = view.state;
  const server = view.servers.find(({ name }) => name === backup?.begun?.server);
  if (backup?.begun == null || server === undefined) return null;
  const { request, begun } = backup;
  const { interrupted = [], schedule, retries } = request;
  const mayRepeat = interrupted.length < MAX_REPETITIONS;
  const silence = describeSilence(server, view);
  const because = silence ?? describeLostConnection(begun, server, view);
  if (because === null) return null;
  // Without a role change, the user decides whether a different server should bear the load.
  const isWanted =
    silence === null ||
    (schedule ?? retries) !== undefined ||
    hasRoleChangedSince(view, begun.term);
  return { because, isRepeated: mayRepeat && isWanted };
}

function describeLostConnection(
  begun: NonNullable<BackupTask['begun']>,
  server: ServerView,
  view: ClusterView,
): string | null {
  const { name, report } = server;
  const work = report?.backup?.id === begun.order.id ? report.backup : null;
  if (work === null) return isDown(server) ? `PostgreSQL is not running on ${name}` : null;
  if (work.state === 'failed') {
    if (hasRoleChangedSince(view, begun.term)) return `the primary changed (${work.words})`;
    return isDown(server) ? work.words : null;
  }
  return work.state === 'running' && isDoomedByPromotion(begun, server)
    ? `${name} was promoted`
    : null;
}

/** PostgreSQL rejects such a backup only after it has copied everything (`do_pg_backup_stop`). */
const isDoomedByPromotion = (
  { order, isOnStandby }: NonNullable<BackupTask['begun']>,
  server: ServerView,
): boolean =>
  isOnStandby === true &&
  server.asPrimary !== null &&
  isPhysicalBackup(order.method) &&
  isCopying(server, order.id);

/** Returns why the drill or preview must start again, or null if it need not. */
export function findScratchRestoreInterruption(view: ClusterView): string | null {
  const begun = view.state.scratchRestore?.begun;
  const server = view.servers.find(({ name }) => name === begun?.server);
  if (begun == null || server === undefined) return null;
  return describeSilence(server, view) ?? describeAbortedRestore(begun, server, view);
}

function describeAbortedRestore(
  begun: NonNullable<ScratchRestoreTask['begun']>,
  server: ServerView,
  view: ClusterView,
): string | null {
  const work = server.report?.scratchRestore;
  if (work?.id !== begun.order.id) {
    return isDown(server) ? `PostgreSQL is not running on ${server.name}` : null;
  }
  if (work.state === 'given up') return work.words;
  return work.outcome?.problem != null && hasRoleChangedSince(view, begun.term)
    ? `the primary changed (${work.words})`
    : null;
}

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
export function buildBackupWarnings(
  { state, servers }: ClusterView,
  target: string,
): readonly string[] {
  const begun = state.backup?.begun;
  const server = servers.find(({ name }) => name === begun?.server);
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
