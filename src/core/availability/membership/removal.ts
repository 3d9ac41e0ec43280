/** Decides whether the cluster still needs a server that has been removed from the spec. */
import { mayOmitBackups } from '../../backups/backup';
import { type BackupSummary } from '../../model/types/backup';
import { failoverPriority } from '../failover/priority';
import { describeStrandedBackup } from '../../backups/earlier-systems/earlier-backups';
import { listSystemChanges } from '../../backups/earlier-systems/history';
import { isReceivingWal } from '../replication/cascade';
import { pendingRestartParameters } from '../restarts/pending';
import { isReplicatingAsConfigured } from '../replication/following';
import { isServerStuck } from '../../swarm/servers/unresponsive';
import { findDataVolumeProblem } from '../../swarm/servers/volume';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import {
  hasReportGracePeriodElapsed,
  type ClusterView,
  type ServerView,
} from '../../model/situation';
import { hasServiceDrifted, isContainerBeingReplaced } from '../../swarm/services/drift';
import { canHostServer, findPortHolder } from '../../swarm/servers/placement';
import { countNeededStandbys, listSubstitutes } from '../../swarm/servers/substitutes';

/** A removed server on a working node is considered lost after this long without a report. */
const LOST_AFTER_MS = 60_000;

/**
 * Whether a removed server is no longer needed. It is then taken out of the synchronous standbys and
 * the failover candidates, after which its service is removed.
 */
export const isRetiring = (server: ServerView, view: ClusterView): boolean =>
  server.isRemoved && findRemovalBlocker(server, view) === null;

/** Returns a clause that explains why a removed server is still needed, or null if it is not. */
export function findRemovalBlocker(server: ServerView, view: ClusterView): string | null {
  const { state, spec, primary, swarm } = view;
  if (server === primary) return `it is the primary until the switchover to ${spec.primary}`;
  if (state.change !== null) return 'the primary is being changed';
  if (primary?.asPrimary == null) return 'the primary is not accepting writes';
  if (swarm === null) return 'Swarm is not responding';
  // A user gives up on a removed server by removing its service.
  if (server.service === null || !hasData(server, view)) return null;
  if (server.report === null) return findSilentServerBlocker(server, view);
  return (
    (isFailing(server, view) ? null : findReplicationBlocker(server, view)) ??
    withGiveUpHint(
      findOnlyCopies(server, listRemaining(view), view) ??
        (isOpeningArchives(server, view) ? 'it has not listed its archive yet' : null),
      server,
    )
  );
}

/** Describes what the cluster would lose with a removed server's archive; null if nothing. */
export function findOnlyCopies(
  server: ServerView,
  others: readonly ServerView[],
  view: ClusterView,
): string | null {
  const found = findUncopiedFiles(server, others) ?? describeStrandedBackup(server, view);
  return found === null && hadOnlyCopies(server, view) && !hasListedArchives(server, view)
    ? 'it has not listed its archive, which had WAL or backups that no remaining server had'
    : found;
}

export const hadOnlyCopies = ({ name }: ServerView, { state }: ClusterView): boolean =>
  state.members?.find((each) => each.name === name)?.hasOnlyCopies === true;

/** The first reports of a new container contain no backups, even if its archive has some. */
function hasListedArchives({ report }: ServerView, { state }: ClusterView): boolean {
  if (report?.archive == null) return false;
  const catalogue = report.workers?.find(({ name }) => name === 'backup-catalogue');
  // Versions that cannot link never list earlier backups.
  const { canLink, earlierBackups } = report.majorUpgrade ?? {};
  const listsEarlier = canLink === true && listSystemChanges(state).length > 0;
  return catalogue?.lastSuccessAgeMs !== null && (!listsEarlier || earlierBackups !== undefined);
}

/** A server that is removed during a restart has had no chance to show that it has only copies. */
function isOpeningArchives(server: ServerView, view: ClusterView): boolean {
  const { archive, workers = [] } = server.report ?? {};
  if (workers.length === 0 || isFailing(server, view)) return false;
  // An idle server can open its archive only if the shared storage works.
  if (archive === null) return !usesSharedStorage(view);
  return workers
    .filter(({ name }) => name === 'backup-catalogue' || name === 'upgrade-history')
    .some(({ lastSuccessAgeMs, failure }) => lastSuccessAgeMs === null && failure === null);
}

const listRemaining = ({ servers }: ClusterView): readonly ServerView[] =>
  servers.filter(({ isRemoved }) => !isRemoved);

const hasData = ({ name }: ServerView, view: ClusterView): boolean =>
  usesSharedStorage(view) || view.state.volumes[name] !== undefined;

/**
 * Whether the server will not become a working standby without help. A standby also reports a
 * problem if its primary has just failed, but the primary's last report then shows it as streaming.
 */
export const isFailing = (server: ServerView, view: ClusterView): boolean =>
  (isServerStuck(server, view) && !isReceivingWal(server, view)) ||
  findDataVolumeProblem(server, view) !== null;

const withGiveUpHint = (because: string | null, { service }: ServerView): string | null =>
  because === null
    ? null
    : `${because}. To give up on the server, run: docker service rm ${service?.name ?? ''}`;

function findSilentServerBlocker(server: ServerView, view: ClusterView): string | null {
  const { nodeId, lastSeenMs, taskError } = server;
  const { swarm, nowMs, situation } = view;
  const silentMs = nowMs - (lastSeenMs ?? situation.observation.leadingSinceMs);
  const canStart = nodeId !== null && swarm !== null && canHostServer(nodeId, swarm);
  const mayReturn =
    canStart && silentMs <= LOST_AFTER_MS && (lastSeenMs !== null || taskError === null);
  if (mayReturn || !hasReportGracePeriodElapsed(view)) return 'it is not responding at the moment';
  const hasOnlyCopies =
    hadOnlyCopies(server, view) ||
    describeStrandedBackup(server, view) !== null ||
    findUncopiedBackup(server, listRemaining(view)) !== undefined;
  const because = 'it is not responding, and has WAL or backups that no remaining server has';
  return withGiveUpHint(hasOnlyCopies ? because : null, server);
}

function findReplicationBlocker(server: ServerView, view: ClusterView): string | null {
  const remaining = listRemaining(view).filter((each) => each !== view.primary);
  const joining = remaining.find(
    (each) =>
      !hasData(each, view) || !(isReplicatingAsConfigured(each, view) || isFailing(each, view)),
  );
  if (joining !== undefined) return `${joining.name} is not replicating yet`;
  const { contract } = view.state;
  // A standby with priority 0 is a peer only for as long as another one can be promoted.
  const unlisted = remaining.find(
    (each) =>
      failoverPriority(each.name, view) > 0 &&
      each.spec.late === undefined &&
      isReceivingWal(each, view) &&
      contract?.peers.includes(each.name) === false,
  );
  if (unlisted !== undefined) return `${unlisted.name} is not a failover candidate yet`;
  const follower = remaining.find(({ report }) => report?.follows === server.name);
  if (follower !== undefined) return `${follower.name} still streams from it`;
  if (server.spec.late !== undefined) return null;
  const streaming = listSubstitutes(server, view).filter((each) => isReceivingWal(each, view));
  // A primary that has no remaining successor restarts in place, and needs no standby meanwhile.
  const hasSuccessor = remaining.some(({ name }) => failoverPriority(name, view) > 0);
  const isRestarting = hasSuccessor
    ? isAnyUpdatePending(view)
    : remaining.some((each) => isUpdatePending(each, view));
  return streaming.length < countNeededStandbys(view, isRestarting)
    ? 'it is needed as a synchronous standby until the remaining servers are ready'
    : null;
}

/** Whether the operator has yet to restart a declared server. */
export const isAnyUpdatePending = (view: ClusterView): boolean =>
  listRemaining(view).some((each) => isUpdatePending(each, view));

function isUpdatePending(server: ServerView, view: ClusterView): boolean {
  if (server === view.primary && view.spec.update.primary === 'supervised') return false;
  const { generation = view.generation } = server.report?.settings ?? {};
  return (
    generation !== view.generation ||
    isContainerBeingReplaced(server, view) ||
    view.state.restart?.servers.includes(server.name) === true ||
    pendingRestartParameters(server).length > 0 ||
    findPortHolder(server, view) !== null ||
    hasServiceDrifted(server, view)
  );
}

/** Describes the files in a server's archive that none of `others` has; null if there are none. */
export function findUncopiedFiles(
  server: ServerView,
  others: readonly ServerView[],
): string | null {
  const backup = findUncopiedBackup(server, others);
  if (backup !== undefined) return `backup ${backup.id} has not been copied from it yet`;
  if (mayOmitBackups(server.report?.backups ?? []) && others.every(failsToCopyBackups)) {
    return 'the other servers could not copy all backups';
  }
  // Earlier versions do not report whose WAL they have.
  const hasWal = ({ report }: ServerView): boolean =>
    report?.archive != null && report.archive.hasWalOf?.includes(server.name) !== false;
  return server.report?.archive == null || others.some(hasWal)
    ? null
    : 'its archived WAL has not been copied yet';
}

const failsToCopyBackups = ({ report }: ServerView): boolean =>
  report === null ||
  (report.workers ?? []).some(({ name, failure }) => name === 'backup-copy' && failure !== null);

const isIntact = ({ verification }: BackupSummary): boolean => verification?.problem == null;

function findUncopiedBackup(
  { lastReport }: ServerView,
  others: readonly ServerView[],
): BackupSummary | undefined {
  const copies = others.flatMap(({ report }) => report?.backups.filter(isIntact) ?? []);
  const copied = new Set(copies.map(({ id }) => id));
  return lastReport?.backups.find((backup) => isIntact(backup) && !copied.has(backup.id));
}
