/** Chooses the server for a backup or a scratch restore, and explains why none is available. */
import { findOperationBlocker } from '../availability/operations/active';
import { isReplicatingAsConfigured } from '../availability/replication/following';
import { describeCorruption } from '../databases/activity/corruption';
import { hasDelayedReplay } from '../model/delayed-standby';
import { type ClusterView, type ServerView } from '../model/situation';
import { type BackupRequest } from '../model/types/backup';
import { type RequestKind } from '../model/types/operations';

/** The request fields used to choose a server. Only backups have a method. */
type ServerRequest = Pick<BackupRequest, 'server'> & Partial<Pick<BackupRequest, 'method'>>;

/**
 * Chooses the server for a task, unless the request names one. Servers that satisfy `isPreferred`
 * are considered first. To keep the load off the primary, a streaming standby that is not delayed
 * is used if possible. Dumps are the exception and run on the primary: a standby cannot read
 * unlogged tables, and replay can cancel its queries.
 */
export function chooseTaskServer(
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

/** Completes the phrase "is waiting" for a task that has not begun. */
export function describeTaskWait(
  view: ClusterView,
  operation: RequestKind,
  { server, method }: ServerRequest,
): string {
  const blocker = findOperationBlocker(view, operation);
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
