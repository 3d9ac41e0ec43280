/** The cluster status shown to users. The format of `status -o json` is a stable interface. */
import { omitUndefined } from '../base/objects';
import { describeCorruption } from '../databases/activity/corruption';
import { type ArchiveStatus } from '../backups/archive/status';
import { type ScratchRestoreResult } from '../model/types/restore';
import { isSameImage, getRecordedImage } from '../swarm/services/image';
import {
  buildBackupStatuses,
  buildScheduleStatuses,
  type BackupStatus,
  type ScheduleStatus,
} from './backup-status';
import { getArchiveStatus, getDataVolumeStatus } from './conditions/measurements';
import {
  AWAITING_EVIDENCE_REASON,
  checkResultToCondition,
  type Condition,
} from './conditions/tracking';
import { REQUIRED_CONDITION_TYPES, evaluateConditions } from './conditions/verdicts';
import { collectWarnings, type ClusterWarning } from './conditions/warnings';
import { type WorkerReport } from '../model/workers';
import { isReplicatingAsConfigured } from '../availability/replication/following';
import { findDataVolumeProblem } from '../swarm/servers/volume';
import {
  buildUpstreamStatus,
  isReceivingWal,
  type UpstreamStatus,
} from '../availability/replication/cascade';
import { describeStandbyMode, hasDelayedReplay } from '../model/delayed-standby';
import { findSwitchoverBlocker } from '../availability/failover/switchover-blocker';
import { replayLagBytes } from '../availability/replication/replay-lag';
import { type ClientConnectionCounts } from '../model/protocol';
import { type Decision } from '../reconcile/decide';
import { buildOffSiteStatus, type OffSiteStatus } from '../backups/off-site/status';
import {
  isIdleOnSharedStorage,
  usesSharedStorage,
  findSharedStorageTakeoverBlocker,
} from '../swarm/storage/shared-storage';
import { type NodeOutage, type ServerView, type ClusterView } from '../model/situation';
import { type SpecSource, type AppliedGitRevision } from '../model/spec/spec';
import {
  type LastRoleChange,
  type PrimaryOverride,
  type ClusterPause,
  type PromotionRequest,
} from '../model/state';
import { findSwarmLeaderOnPrimaryNode } from '../availability/failover/swarm-lead';
import {
  findSubscriptionDataLoss,
  type Subscription,
} from '../availability/replication/lost-changes';
import {
  buildReplicationStatus,
  type ReplicationStatus,
} from '../availability/replication/replication-status';
import {
  findUnsynchronizedSlots,
  type UnsynchronizedSlot,
} from '../availability/replication/subscribers';
import { findDiskFault } from '../swarm/servers/disk-health';
import { listEndpointStatuses } from '../swarm/endpoint/health';
import { type EndpointStatus } from '../model/types/endpoint';
import {
  buildImportStatus,
  getReportedLastChange,
  isExpectedDuringImport,
  type ImportStatus,
} from '../migration/import/status';
import { isClosedForImport } from '../model/import-task';
import {
  buildMajorUpgradeStatus,
  type MajorUpgradeStatus,
  isUpgradePending,
} from '../migration/major-upgrade/status';
import { buildOperationStatuses, type OperationStatus } from './operation-status';
import { readPlacement } from '../swarm/servers/placement';
import { isLeaseEnforced } from '../availability/failover/contract';
import { describePlannedWork } from '../availability/restarts/planned-work';
import { type EarlierBackupStatus } from '../backups/earlier-systems/earlier-backups';
import { type DiskHealth, type VolumeSpace } from '../model/types/storage';

export type { BackupStatus, ScheduleStatus } from './backup-status';
export type { Condition } from './conditions/tracking';
export type { GitSourceProblem } from '../model/condition-result';
import { listEndpointAddresses } from '../swarm/endpoint/addresses';
import { publishesEndpointPorts, publishesServerPorts } from '../model/spec/published-ports';
import { endpointAlias, POSTGRES_PORT } from '../base/names';
import { describeSyncSet } from '../model/sync-sets';
import {
  publishBackupResult,
  publishDataLoss,
  type PublishedBackupResult,
  type PublishedDataLoss,
} from './published';
import { isNormalProgress } from './conditions/progress';
import { type Reason } from '../base/reasons';

export interface ClusterStatus {
  readonly cluster: string;
  readonly generation: number;
  /** The servers' image. */
  readonly image?: string;
  /**
   * The operator's image, to which the servers can be upgraded. Absent if the servers already run
   * this image, or if the spec sets an image.
   */
  readonly upgrade?: string;
  /**
   * The host name of the primary's node. Set only if that node is the Swarm leader and leadership
   * could be transferred to another manager.
   */
  readonly swarmLead?: string;
  /** What can be done about that. Absent until the operator has checked the other services. */
  readonly swarmLeadAdvice?: string;
  /** The origin of the current spec, and when it was applied. */
  readonly source: SpecSource & { readonly appliedAt: string };
  /** The last Git revision applied, or null if none has been applied. */
  readonly followed: AppliedGitRevision | null;
  readonly phase: ClusterPhase;
  /** Why standbys are absent, if that is due only to new servers or drained nodes. */
  readonly plannedWork?: string;
  readonly paused: boolean;
  readonly primary: string | null;
  readonly declaredPrimary: string;
  readonly term: number;
  readonly timeline: number | null;
  /**
   * The override that keeps the current primary in place although the spec declares a different
   * one.
   */
  readonly override: PrimaryOverride | null;
  readonly pause: ClusterPause | null;
  /** The user's pending promotion request. */
  readonly request: PromotionRequest | null;
  readonly synchronous: SyncReplicationStatus | null;
  /** The primary's lease, or null if the primary does not need one. */
  readonly lease: PrimaryLeaseStatus | null;
  /** Data lost in failovers, newest last. */
  readonly losses: readonly PublishedDataLoss[];
  /** Data that was discarded when the user accepted an in-place restore, newest last. */
  readonly givenUp: readonly PublishedDataLoss[];
  readonly servers: readonly ServerStatus[];
  readonly conditions: readonly Condition[];
  /** The cluster's warnings. */
  readonly warnings: readonly ClusterWarning[];
  /** The reasons of the conditions and warnings that only reflect normal progress; absent if none. */
  readonly inProgress?: readonly Reason[];
  /** Addresses (`host:port`) for applications. */
  readonly endpoints: readonly string[];
  /** The routing and load of each endpoint, as sent to the primary; absent if unknown. */
  readonly endpointStatuses?: readonly EndpointStatus[];
  readonly lastChange: LastRoleChange | null;
  /** The running and waiting operations. */
  readonly operations: readonly OperationStatus[];
  /** A description of the requested or running backup; null if there is none. */
  readonly backupUnderWay: string | null;
  readonly lastBackup: PublishedBackupResult | null;
  /** A description of the requested or running restore drill or preview; null if there is none. */
  readonly rehearsalUnderWay: string | null;
  readonly lastDrill: ScratchRestoreResult | null;
  /** The backups and their locations, oldest first. */
  readonly backups: readonly BackupStatus[];
  /** The import from which the cluster is or was created; absent if there is none. */
  readonly import?: ImportStatus;
  /** The declared major upgrade; absent if there is none, or once it has been accepted. */
  readonly majorUpgrade?: MajorUpgradeStatus;
  /** The backups from before a major upgrade or its undo. They cannot be restored in place. */
  readonly earlierBackups?: readonly EarlierBackupStatus[];
  /** The status of the off-site copy, if one is configured. */
  readonly offSite?: OffSiteStatus;
  /**
   * The subscriptions that the primary reports; absent if there are none or its report is stale.
   */
  readonly subscriptions?: readonly SubscriptionStatus[];
  /** Failover slots that are not synchronized to every standby; absent if there are none. */
  readonly unsafeSlots?: readonly UnsynchronizedSlot[];
  /** The backup schedules, in spec order. */
  readonly schedules: readonly ScheduleStatus[];
  /** The operator's current decision: the ID of the rule that made it, and an explanation. */
  readonly decision: { readonly rule: string; readonly because: string };
}

export interface SubscriptionStatus extends Subscription {
  /**
   * The time (ISO 8601) of a data loss that may have affected this subscription; absent if none.
   */
  readonly lacksSince?: string;
}

export type ClusterPhase =
  | 'Creating'
  | 'Switchover'
  | 'Failover'
  | 'Ready'
  | 'Degraded'
  | 'Unavailable'
  | 'Paused'
  | 'Deleting';

/** The synchronous standby sets, formatted for display, such as `1 of pg2, pg3`. */
export interface SyncReplicationStatus {
  /** The requested synchronous standbys, or null if replication is asynchronous. */
  readonly wanted: string | null;
  /**
   * The standby set that is guaranteed to have every acknowledged commit, or null if there is no
   * such guarantee.
   */
  readonly guaranteed: string | null;
}

/** The status and settings of the primary's lease. */
export interface PrimaryLeaseStatus {
  readonly ttlMs: number;
  /** The time remaining on the most recent lease, or null if unknown. */
  readonly leftMs: number | null;
  /** The servers that the primary asks to extend its lease when no operator responds. */
  readonly peers: readonly string[];
  /**
   * How many peers may be unreachable when the primary asks for a lease extension; absent means 0.
   */
  readonly maySkip?: number;
}

export interface ServerStatus {
  readonly name: string;
  readonly node: string | null;
  /** The address and port at which clients reach the server. */
  readonly address: string | null;
  readonly role: 'primary' | 'standby' | null;
  /** The server's state for display, such as `running`, `streaming`, `stopped` or `unknown`. */
  readonly state: string;
  /** Present if the state is `unknown` because of the server's node. */
  readonly nodeOutage?: NodeOutage;
  /** Whether the server has sent a report recently. */
  readonly known: boolean;
  /** Whether the standby is streaming, as confirmed by its upstream. */
  readonly streaming: boolean;
  /**
   * The cascading replication status. Present only for a running standby that has an `upstream` in
   * the spec.
   */
  readonly follows?: UpstreamStatus;
  /** Present if the server has been removed from the spec, and remains only while it is needed. */
  readonly removed?: true;
  /** Whether this is a delayed standby. */
  readonly late: boolean;
  readonly timeline: number | null;
  readonly receivedLsn: string | null;
  readonly replayedLsn: string | null;
  /**
   * The replication lag in bytes. Null if unknown, for example because the standby may have
   * diverged from the primary.
   */
  readonly lagBytes: number | null;
  /**
   * The replication status reported by this server's upstream; absent if the server is not
   * connected to an upstream.
   */
  readonly replication?: ReplicationStatus;
  /** Why replay is blocked and how to resume it; absent if it is not blocked. */
  readonly replayHeldBy?: string;
  /** The version of the running PostgreSQL server, such as `17.6`; absent if unknown. */
  readonly postgresVersion?: string;
  /** The client connection counts; null if unknown. */
  readonly connections: ClientConnectionCounts | null;
  /** Disk space on the data volume; null if unknown. */
  readonly dataVolume: VolumeSpace | null;
  /** The health of the data disk; absent if unknown. */
  readonly dataDisk?: DiskHealth;
  /** The status of the WAL archive; null if unknown. */
  readonly archive: ArchiveStatus | null;
  /**
   * The status of the instance manager's background workers. Absent if the server is not reporting.
   */
  readonly workers?: readonly WorkerReport[];
  /** When the user-supplied certificate expires (ISO 8601); absent if none is reported. */
  readonly certificateExpiresAt?: string;
  /** Whether a switchover to this server is currently possible. */
  readonly eligible: boolean;
  readonly because: string;
}

/**
 * Builds the cluster status. The operator leader passes in the conditions that it tracks over time,
 * which include `since` and allow a grace period for unknown check results. If no conditions are
 * passed in, they are evaluated from the cluster's current state.
 */
export function buildClusterStatus(
  view: ClusterView,
  decision: Decision,
  conditions: readonly Condition[] = evaluateConditions(view, decision).map(checkResultToCondition),
): ClusterStatus {
  const { spec, state } = view;
  const phase = phaseOf(view, conditions);
  const plannedWork = phase === 'Degraded' ? describePlannedWork(view) : null;
  const warnings = collectWarnings(view);
  const unmet = conditions.filter(({ status }) => status === 'False');
  const reasons = new Set([...unmet, ...warnings].map(({ reason }) => reason));
  const inProgress = [...reasons].filter((reason) => isNormalProgress(reason, view));
  return {
    cluster: spec.cluster,
    generation: view.generation,
    ...imagesOf(view),
    source: { ...view.situation.record.source, appliedAt: view.situation.record.appliedAt },
    followed: view.situation.record.followed ?? null,
    phase,
    ...(plannedWork === null ? {} : { plannedWork }),
    paused: state.paused !== null,
    primary: state.primary,
    declaredPrimary: spec.primary,
    term: state.term,
    timeline: view.primary?.asPrimary?.timeline ?? state.timeline,
    override: state.override,
    pause: state.paused,
    request: state.request,
    synchronous: synchronousOf(view),
    lease: leaseOf(view),
    losses: state.losses.filter(({ isDiscarded }) => isDiscarded !== true),
    givenUp: state.losses.filter(({ isDiscarded }) => isDiscarded === true).map(publishDataLoss),
    servers: view.servers.map((server) => serverStatus(view, server)),
    conditions,
    warnings,
    ...(inProgress.length === 0 ? {} : { inProgress }),
    endpoints: endpointsOf(view),
    ...omitUndefined({ endpointStatuses: listEndpointStatuses(view) }),
    lastChange: getReportedLastChange(state),
    operations: buildOperationStatuses(view),
    backupUnderWay: findingMessage('backup-waits', decision),
    lastBackup: state.lastBackup && publishBackupResult(state.lastBackup),
    rehearsalUnderWay: findingMessage('rehearsal-waits', decision),
    lastDrill: state.lastDrill,
    backups: buildBackupStatuses(view),
    ...buildImportStatus(view),
    ...buildMajorUpgradeStatus(view),
    ...buildOffSiteStatus(view),
    ...swarmLeadOf(view),
    ...subscriptionsOf(view),
    ...findUnsynchronizedSlots(view),
    schedules: buildScheduleStatuses(view),
    decision: { rule: decision.rule, because: decision.because },
  };
}

function subscriptionsOf({ primary, state }: ClusterView): Pick<ClusterStatus, 'subscriptions'> {
  const { subscriptions = [] } = primary?.report?.logical ?? {};
  if (subscriptions.length === 0) return {};
  return {
    subscriptions: subscriptions.map((each) => {
      const loss = findSubscriptionDataLoss(state.losses, each);
      return loss === null ? each : { ...each, lacksSince: loss.at };
    }),
  };
}

function swarmLeadOf(view: ClusterView): Pick<ClusterStatus, 'swarmLead'> {
  const { primary, swarm, spec, servers } = view;
  if (spec.failover.mode === 'manual' || servers.length === 1) return {};
  const node = primary?.nodeId ?? null;
  const lead =
    node === null ? null : findSwarmLeaderOnPrimaryNode(swarm?.nodes ?? [], new Set([node]));
  return lead === null ? {} : { swarmLead: lead.hostname };
}

function imagesOf({
  spec,
  state,
  swarm,
  situation,
}: ClusterView): Pick<ClusterStatus, 'image' | 'upgrade'> {
  if (spec.image !== null) return { image: spec.image };
  const image = getRecordedImage(state, swarm?.services ?? [], situation.image);
  return isSameImage(image, situation.image) ? { image } : { image, upgrade: situation.image };
}

function phaseOf(view: ClusterView, conditions: readonly Condition[]): ClusterPhase {
  if (view.situation.record.deletion !== null) return 'Deleting';
  if (view.state.systemIdentifier === null) return 'Creating';
  const { change, paused } = view.state;
  if (change !== null) return change.kind === 'failover' ? 'Failover' : 'Switchover';
  if (view.primary?.asPrimary == null || findDiskFault(view.primary) !== null) return 'Unavailable';
  if (paused !== null) return 'Paused';
  const unmet = conditions.filter(
    ({ status, reason }) => status !== 'True' && !isUpgradePending(reason),
  );
  if (unmet.length === 0) return 'Ready';
  const isImporting = isClosedForImport(view.state) && unmet.every(isExpectedDuringImport);
  return isImporting ? 'Creating' : 'Degraded';
}

/** Null if the cluster has no standby with its own copy, or is meant to be asynchronous. */
function synchronousOf(view: ClusterView): SyncReplicationStatus | null {
  const { wanted, guaranteed } = view.state.sync;
  const hasCopies = view.servers.length > 1 && !usesSharedStorage(view);
  const isExpected = hasCopies && view.spec.replication.isAsynchronous !== true;
  if (wanted === null && guaranteed === null && !isExpected) return null;
  return {
    wanted: wanted === null ? null : describeSyncSet(wanted),
    guaranteed: guaranteed === null ? null : describeSyncSet(guaranteed),
  };
}

function leaseOf(view: ClusterView): PrimaryLeaseStatus | null {
  const { state, situation, nowMs } = view;
  if (state.contract === null || !isLeaseEnforced(state.contract, usesSharedStorage(view))) {
    return null;
  }
  const ends = situation.observation.grants.map(({ endsAtMs }) => endsAtMs - nowMs);
  const leftMs = ends.length === 0 ? null : Math.max(0, Math.round(Math.max(...ends)));
  const { ttlMs, ...rest } = state.contract;
  return { ttlMs, leftMs, ...rest };
}

/** Whether the cluster is running as declared. Archive problems do not affect the result. */
export const isClusterRunningAsDeclared = (status: ClusterStatus): boolean =>
  ['Ready', 'Degraded'].includes(status.phase) && findUnmetRequiredCondition(status) === undefined;

/**
 * Returns the first unmet condition that prevents a command such as `apply --wait` from succeeding.
 */
export const findUnmetRequiredCondition = ({ conditions }: ClusterStatus): Condition | undefined =>
  conditions
    .filter(({ type }) => REQUIRED_CONDITION_TYPES.includes(type))
    // The operator cannot get further without a user or the update window.
    .filter(({ reason }) => reason !== 'MajorUpgradeUnconfirmed')
    .find(({ status, reason }) => status === 'False' || reason === AWAITING_EVIDENCE_REASON);

function endpointsOf(view: ClusterView): readonly string[] {
  const { spec } = view;
  return spec.endpoint === undefined || publishesEndpointPorts(spec)
    ? listEndpointAddresses(view, 'rw')
    : [`${endpointAlias(spec.cluster, 'rw')}:${POSTGRES_PORT}`];
}

function serverStatus(view: ClusterView, server: ServerView): ServerStatus {
  const follows = buildUpstreamStatus(view, server);
  const replication = buildReplicationStatus(view, server);
  const { workers, certificateExpiresAt, dataDisk } = server.report ?? {};
  const { connections = null, version } = server.asPrimary ?? server.asStandby ?? {};
  return {
    name: server.name,
    node: server.nodeName,
    address: addressOf(view, server),
    role: isIdleOnSharedStorage(server, view) ? 'standby' : roleOf(server),
    state: diskFaultState(server) ?? stateOf(view, server),
    ...(server.report === null && server.nodeOutage ? { nodeOutage: server.nodeOutage } : {}),
    known: server.report !== null,
    streaming: isReceivingWal(server, view),
    ...(follows === null ? {} : { follows }),
    ...(server.isRemoved ? { removed: true as const } : {}),
    late: hasDelayedReplay(server.spec),
    ...positionsOf(view, server),
    ...(replication === null ? {} : { replication }),
    ...omitUndefined({ replayHeldBy: server.asStandby?.heldBy, postgresVersion: version }),
    connections,
    dataVolume: getDataVolumeStatus(server.report),
    ...omitUndefined({ dataDisk }),
    archive: getArchiveStatus(server.report, view.situation.now),
    ...omitUndefined({ workers, certificateExpiresAt }),
    ...checkSwitchoverEligibility(view, server),
  };
}

const findingMessage = (wanted: string, { findings }: Decision): string | null =>
  findings.find(({ rule }) => rule === wanted)?.because ?? null;

/** The address in use, which differs from the declared one until the service has been updated. */
function addressOf(view: ClusterView, { nodeId, spec, service }: ServerView): string | null {
  const port = publishesServerPorts(view.spec) ? spec.port : null;
  const actual = service === null ? { nodeId, port } : readPlacement(service);
  const node = view.swarm?.nodes.find(({ id }) => id === (actual.nodeId ?? nodeId));
  return node === undefined || actual.port === null ? null : `${node.address}:${actual.port}`;
}

function roleOf({ asPrimary, asStandby }: ServerView): ServerStatus['role'] {
  if (asPrimary !== null) return 'primary';
  return asStandby === null ? null : 'standby';
}

function positionsOf(
  view: ClusterView,
  server: ServerView,
): Pick<ServerStatus, 'timeline' | 'receivedLsn' | 'replayedLsn' | 'lagBytes'> {
  const { asPrimary, asStandby } = server;
  if (asPrimary !== null) {
    const { timeline, lsn } = asPrimary;
    return { timeline, receivedLsn: lsn, replayedLsn: lsn, lagBytes: null };
  }
  if (asStandby === null) {
    return { timeline: null, receivedLsn: null, replayedLsn: null, lagBytes: null };
  }
  const { timeline, receivedLsn, replayedLsn } = asStandby;
  return { timeline, receivedLsn, replayedLsn, lagBytes: replayLagBytes(server, view) };
}

function diskFaultState(server: ServerView): string | null {
  const fault = findDiskFault(server);
  return fault === null ? null : `data disk ${fault.state}`;
}

function stateOf(view: ClusterView, server: ServerView): string {
  const { report } = server;
  if (report === null) return 'unknown';
  if (report.busy !== null) return report.busy;
  if (server.asPrimary !== null) return 'running';
  if (server.asStandby !== null) return standbyState(server, view);
  if (
    isIdleOnSharedStorage(server, view) &&
    report.problem === null &&
    report.postgres.state === 'stopped'
  ) {
    return findSharedStorageTakeoverBlocker(server, view) === null
      ? 'ready to take over'
      : 'not ready';
  }
  return report.problem === null
    ? report.postgres.state
    : `${report.postgres.state} (${report.problem.reason})`;
}

function standbyState(server: ServerView, view: ClusterView): string {
  const streams = isReceivingWal(server, view);
  if (!hasDelayedReplay(server.spec)) return streams ? 'streaming' : 'not streaming';
  return isReplicatingAsConfigured(server, view)
    ? describeStandbyMode(server.spec, streams)
    : 'behind the archive';
}

/** Whether a switchover to this server could begin now, together with an explanation. */
export function checkSwitchoverEligibility(
  view: ClusterView,
  server: ServerView,
): { readonly eligible: boolean; readonly because: string } {
  if (server.name === view.state.primary) {
    return { eligible: false, because: 'the server is already the primary' };
  }
  const because =
    findDataVolumeProblem(server, view) ?? findSwitchoverBlocker(view, server)?.because ?? null;
  if (because !== null) return { eligible: false, because };
  const damage = describeCorruption(server);
  if (damage !== null) {
    return { eligible: true, because: `only with pgswarm promote, because ${damage}` };
  }
  return {
    eligible: true,
    because: usesSharedStorage(view)
      ? 'the server can read the data on the shared storage'
      : 'the standby is streaming and its lag is within the limit',
  };
}
