/** Decides whether an upgrade may begin, be accepted or be undone. */
import { isUploadSuspended } from '../../backups/off-site/uploader';
import { isRecomputed, mergeNameLists } from './recomputation';
import { failoverPriority } from '../../availability/failover/priority';
import { listOperations } from '../../availability/operations/active';
import { describeOperation, findWait } from '../../availability/operations/conflicts';
import { buildCollationRepairSql, formatNameList } from '../../postgres/contents';
import {
  type CollationMismatch,
  type OutdatedObjects,
  type TruncatedNameList,
} from '../../postgres/types';
import { type Lsn } from '../../postgres/lsn';
import { hasReached, positionAt } from '../../postgres/position';
import { pendingRestartParameters } from '../../availability/restarts/pending';
import { isReplicatingAsConfigured } from '../../availability/replication/following';
import { getServerVolumeTag, type ClusterView, type ServerView } from '../../model/situation';
import { hasServiceDrifted } from '../../swarm/services/drift';
import { isMajorUpgradeActive } from '../../model/major-upgrade-task';
import { type MajorUpgradeTask, type OriginalData } from '../../model/types/major-upgrade';
import { buildOffSiteStatus, findOffSiteProblem } from '../../backups/off-site/status';
import { formatMegabytes } from '../../base/quantities';
import { type Report } from '../../model/protocol';
import { type WalPosition } from '../../postgres/replication-types';
import { getDataPosition, isWalEndReportPending } from '../../model/data-position';
import { findLinkingDelay, listCurrentStandbys } from './linking';
import { listUsableBackups } from '../../backups/usable';

export interface UpgradeBlocker {
  readonly because: string;
  /** Whether a user must act. Otherwise, the blocker is expected to clear. */
  readonly isPermanent: boolean;
}

/** A size multiplier that allows for data and WAL written during a copy. */
export const COPY_GROWTH = 1.1;

type Versions = Pick<MajorUpgradeTask, 'from' | 'to'>;

export const hasPhysicalBackup = (view: ClusterView): boolean =>
  listUsableBackups(view).some(({ method }) => method !== 'dump');

export const hasDumpBackup = ({ servers }: ClusterView): boolean =>
  servers.some(({ lastReport }) => lastReport?.backups.some(({ method }) => method === 'dump'));

/** A user must first see the rehearsal's warnings, such as those about searches that will miss rows. */
export const mayBeginUnconfirmed = ({ rehearsal, failure }: MajorUpgradeTask): boolean =>
  failure === undefined && rehearsal?.problem === null && rehearsal.warnings.length === 0;

/** Returns why the upgrade can neither be rehearsed nor begin now, or null if it can. */
export function findUpgradeBlocker(
  view: ClusterView,
  task: MajorUpgradeTask,
): UpgradeBlocker | null {
  const transient = findOtherWork(view) ?? findUnhealthyServer(view);
  if (transient !== null) return { because: transient, isPermanent: false };
  const permanent =
    findMissingVersion(view, task) ?? findUnsupportedFeature(view) ?? findSpaceShortage(view, task);
  if (permanent !== null) return { because: permanent, isPermanent: true };
  // Until the first backup of the new version is uploaded, a lost site needs the old version's copy.
  const offSite =
    task.rehearsal === undefined ? null : (describeOffSiteProblem(view) ?? describeBacklog(view));
  const because = findLinkingDelay(view) ?? offSite;
  return because === null ? null : { because, isPermanent: false };
}

/** Unlike the `OffSiteCopy` condition, this includes an error that has only just occurred. */
export function describeOffSiteProblem(view: ClusterView): string | null {
  // A test copy has nothing to upload.
  if (isUploadSuspended(view.spec)) return null;
  const found = findOffSiteProblem(view);
  if (found !== null && found.reason !== 'RecoveryPointLost') return found.because;
  // Older recovery points do not affect the upgrade.
  const problem = buildOffSiteStatus(view).offSite?.problem ?? null;
  return problem === found?.because ? null : problem;
}

const MAX_UPLOAD_DELAY_MS = 120_000;

/** After the upgrade, only the old version's last WAL is uploaded. */
function describeBacklog({ servers }: ClusterView): string | null {
  const isBehind = servers.some(({ report }) => {
    const { waitingBackups = 0, behindMs = null } = report?.remote ?? {};
    return waitingBackups > 0 || (behindMs ?? 0) > MAX_UPLOAD_DELAY_MS;
  });
  return isBehind ? 'backups or older WAL are still being uploaded to the off-site store' : null;
}

/** Every server needs space for a second copy, which is an undo copy or a clone. */
function findSpaceShortage(
  { servers }: ClusterView,
  { rehearsal, attempt }: MajorUpgradeTask,
): string | null {
  if (rehearsal?.problem !== null) return null;
  const neededBytes = Math.ceil(rehearsal.dataBytes * COPY_GROWTH);
  for (const { name, report } of servers) {
    if (attempt?.linked?.includes(name) === true) continue;
    const freeBytes = report?.dataVolume?.freeBytes;
    if (freeBytes === undefined) return `the free disk space on ${name} is unknown`;
    if (freeBytes >= neededBytes) continue;
    return `${name} needs ${formatMegabytes(neededBytes)} for a second copy of the data, but its data volume has ${formatMegabytes(freeBytes)} free`;
  }
  return null;
}

/** Once the attempt has begun, a request that is queued waits for the upgrade instead. */
function findOtherWork(view: ClusterView): string | null {
  const operations = listOperations(view).filter(
    ({ kind, stage }) =>
      kind !== 'pause' &&
      (!isMajorUpgradeActive(view.state) || (kind !== 'upgrade' && stage === 'running')),
  );
  const conflict = findWait({ kind: 'upgrade' }, operations);
  return conflict === null ? null : describeOperation(conflict.operation);
}

function findUnhealthyServer(view: ClusterView): string | null {
  if (view.swarm === null) return 'Swarm is not responding';
  for (const server of view.servers) {
    const problem = describeServerProblem(server, view);
    if (problem !== null) return `${server.name} ${problem}`;
  }
  return null;
}

function describeServerProblem(server: ServerView, view: ClusterView): string | null {
  const { report, asPrimary } = server;
  if (report === null) return 'is not responding';
  if (view.state.fenced.includes(server.name)) return 'is fenced';
  const isWorking =
    server === view.primary ? asPrimary !== null : isReplicatingAsConfigured(server, view);
  if (!isWorking || report.isLeaving) return 'is not running in its role';
  if (needsUpdate(server, view)) return 'needs a restart';
  return describeReportedProblem(report, view);
}

function describeReportedProblem(report: Report, { state }: ClusterView): string | null {
  const { kept, hasUndoCopy } = report.majorUpgrade ?? {};
  if (kept !== undefined || (hasUndoCopy === true && !isMajorUpgradeActive(state))) {
    return 'still has data from an earlier upgrade';
  }
  if (report.server === state.primary && report.contents === undefined) {
    return 'has not inspected its databases yet';
  }
  const failure = report.problem ?? report.archive?.failure;
  return failure == null ? null : `has a problem: ${failure.message}`;
}

export const needsUpdate = (server: ServerView, view: ClusterView): boolean =>
  hasServiceDrifted(server, view) || pendingRestartParameters(server).length > 0;

const hasVersion = ({ report }: ServerView, version: number): boolean =>
  report?.majorUpgrade?.installed.includes(version) === true;

function findMissingVersion({ servers }: ClusterView, { from, to }: Versions): string | null {
  const server = servers.find((each) => !hasVersion(each, to));
  if (server === undefined) return null;
  return `${server.name} needs an image with PostgreSQL ${from} and ${to} in spec.image. To build one, run: pgswarm image build --postgres ${to} --upgrade-from ${from}`;
}

function findUnsupportedFeature({ primary, spec }: ClusterView): string | null {
  if (spec.sharedStorage !== undefined) return 'shared storage is not supported';
  const [slot] = primary?.report?.logicalSlots ?? [];
  return slot === undefined ? null : describeLogicalSlotObstacle(slot.name);
}

export const describeLogicalSlotObstacle = (name: string): string =>
  `logical replication slot ${name} would not survive the upgrade or its undo. Remove its subscriber and drop the slot`;

/**
 * pg_upgrade recreates the predefined collations with their current versions, which would clear the
 * warning about outdated indexes without rebuilding them.
 */
export function findCollationObstacle(mismatches: readonly CollationMismatch[]): string | null {
  const mismatch = mismatches.find(({ indexes }) => indexes.count > 0);
  if (mismatch === undefined) return null;
  const { database, indexes } = mismatch;
  return `index ${indexes.names[0] ?? ''} in database ${database} was built with a different collation version. In that database, run: ${buildCollationRepairSql(mismatch).replace(/;$/, '')}`;
}

/** Lists the standbys that have all of the old primary's WAL. */
export const listCompleteStandbys = (view: ClusterView, endLsn: Lsn): readonly string[] =>
  listCurrentStandbys(view)
    .filter(({ asStandby, report }) => {
      if (asStandby?.receivedLsn == null || report?.strayLsn !== undefined) return false;
      const { timeline } = view.state;
      const end = timeline === null ? null : { timeline, lsn: endLsn };
      return hasReached(positionAt(asStandby, asStandby.receivedLsn), end, {
        diverged: false,
        unknown: false,
      });
    })
    .map(({ name }) => name);

/** A holder's volume may since have been restored from a snapshot, so its name proves nothing. */
export function hasAllOldData(
  server: ServerView,
  { systemIdentifier, end }: OriginalData,
): boolean {
  const reachesEnd = (own: WalPosition | null): boolean =>
    end === undefined ||
    (own !== null &&
      hasReached(own, end, { diverged: false, unknown: own.timeline > end.timeline }));
  const kept = server.report?.majorUpgrade?.kept;
  if (kept !== undefined) {
    const isUsable = kept.systemIdentifier === systemIdentifier && kept.canRevert;
    return isUsable && (kept.end === undefined || reachesEnd(kept.end));
  }
  return (
    getServerVolumeTag(server)?.systemIdentifier === systemIdentifier &&
    reachesEnd(getDataPosition(server))
  );
}

/** Chooses the server that becomes the primary if the upgrade is undone. */
export function chooseUndoTarget(view: ClusterView): ServerView | null {
  const { majorUpgrade: task, fenced } = view.state;
  if (task?.original === undefined) return null;
  const { original } = task;
  // The former primary comes first, which avoids a switchover and can keep the unlogged tables.
  const rank = ({ name }: ServerView): number =>
    name === task.attempt?.server ? Infinity : failoverPriority(name, view);
  const [best] = view.servers
    .filter(({ name }) => original.holders.includes(name) && !fenced.includes(name))
    .filter((server) => hasAllOldData(server, original) && hasVersion(server, task.from))
    .toSorted((a, b) => rank(b) - rank(a));
  return best ?? null;
}

/** Whether a holder of the old data is still stopping, or is determining the end of its WAL. */
export function isUndoTargetPending({ state, servers }: ClusterView): boolean {
  const original = state.majorUpgrade?.original;
  return servers.some((server) => {
    const isHolder =
      original?.holders.includes(server.name) === true &&
      getServerVolumeTag(server)?.systemIdentifier === original.systemIdentifier;
    const { report } = server;
    if (!isHolder || report?.problem !== null) return false;
    return (
      ['starting', 'stopping'].includes(report.postgres.state) || isWalEndReportPending(server)
    );
  });
}

export const describeMissingUndoTarget = ({ from, original }: MajorUpgradeTask): string =>
  `no responding server has both the complete old data and PostgreSQL ${from} (the data was kept on ${original?.holders.join(', ') ?? 'no server'})`;

export function findOutdated(
  { primary, state }: ClusterView,
  kind: keyof OutdatedObjects,
): TruncatedNameList | null {
  const loaded = kind === 'columns' ? state.loadedColumns : null;
  const list = mergeNameLists(loaded, primary?.report?.contents?.outdated?.[kind]);
  return list.count === 0 ? null : list;
}

/** The outdated columns whose recomputation no user has confirmed. */
export const findUnconfirmedColumns = (view: ClusterView): TruncatedNameList | null =>
  isRecomputed(view.state) ? view.state.unconfirmedColumns : findOutdated(view, 'columns');

function describePendingIndexes(view: ClusterView): string | null {
  const { workers = [], contents } = view.primary?.report ?? {};
  // A rebuild may need the space that the acceptance frees. The conditions keep reporting a failure.
  const involved = workers.filter(
    ({ name }) => name === 'upgrade-indexes' || name === 'database-contents',
  );
  if (involved.some(({ failure }) => failure != null)) return null;
  if (contents === undefined) return 'the indexes are being checked';
  const indexes = findOutdated(view, 'indexes');
  return indexes === null ? null : `indexes are being rebuilt (${formatNameList(indexes)})`;
}

/** Returns why the old data must not be deleted yet, or null if the upgrade may be accepted. */
export function findAcceptanceBlocker(view: ClusterView): string | null {
  const { majorUpgrade: task, cluster } = view.state;
  if (task?.phase !== 'upgraded') return 'no upgrade is waiting to be accepted';
  if (view.primary?.asPrimary == null) return 'the primary is not accepting writes';
  if (task.warnings === undefined) return 'the extensions and statistics are being updated';
  if (hasPhysicalBackup(view)) return describePendingIndexes(view);
  return view.state.backup === null
    ? `no backup of PostgreSQL ${task.to} exists. To take one, run: pgswarm backup ${cluster}`
    : `the first backup of PostgreSQL ${task.to} is in progress`;
}
