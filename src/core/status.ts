/** What the user is told. The shape of `status -o json` is a contract. */
import { type ArchiveStatus } from './archive/status';
import { type BackupResult } from './backup/task';
import { type TrialResult } from './restore/trial';
import { type VolumeSpace } from './disk-space';
import { isSameImage, recordedImage } from './swarm/image';
import { backupsOf, schedulesOf, type BackupStatus, type ScheduleStatus } from './backup/status';
import { archiveFigures, dataVolumeFigures } from './conditions/figures';
import { AWAITING_EVIDENCE, conditionOf, type Condition } from './conditions/tracking';
import { REQUIRED_FOR_SERVICE, verdictsOf } from './conditions/verdicts';
import { warningsOf, type Warning } from './conditions/warnings';
import { type WorkerReport } from './workers';
import { isFollowing } from './servers/following';
import { volumeObstacle } from './servers/volume';
import { followingOf, isFed, type Following } from './replication/cascade';
import { describeFeed, isDelayed } from './replication/delayed';
import { switchoverObstacle } from './failover/switchover-obstacle';
import { type Followed } from './git/source';
import { lagBytes } from './postgres/lsn';
import { type Connections } from './protocol';
import { type Decision } from './decide';
import { offSiteStatus, type OffSiteStatus } from './remote/status';
import { isIdle, isShared, whyNotReady } from './shared-storage/shared-storage';
import { endpointNodes, type ServerView, type View } from './situation';
import { type SpecSource } from './spec/spec';
import {
  type LastChange,
  type Loss,
  type Override,
  type Pause,
  type PromotionRequest,
} from './state';
import { badlyPlacedLead } from './failover/swarm-lead';
import { lossOf, type Subscription } from './replication/lost-changes';
import { seenFromUpstream, type ReplicationStatus } from './replication/seen-from-upstream';
import { describeSet } from './replication/sync';
import { unsafeSlotsOf, type UnsafeSlot } from './replication/subscribers';

export type { BackupStatus, ScheduleStatus } from './backup/status';
export type { Condition } from './conditions/tracking';
export type { SourceTrouble } from './conditions/verdict';

export interface Status {
  readonly cluster: string;
  readonly generation: number;
  /** Image of its servers; absent: an earlier version. */
  readonly image?: string;
  /** The operator's, which the servers could have instead; absent: it is the same, or not theirs to have. */
  readonly upgrade?: string;
  /** Node of the primary, if it also leads the Swarm and another manager could; absent: all is well. */
  readonly swarmLead?: string;
  /** Who has asked for what is in force, and when. */
  readonly source: SpecSource & { readonly appliedAt: string };
  /** What was taken from the Git repository last; null: nothing ever was. */
  readonly followed: Followed | null;
  readonly phase: Phase;
  readonly paused: boolean;
  readonly primary: string | null;
  readonly declaredPrimary: string;
  readonly term: number;
  readonly timeline: number | null;
  /** Why the primary is another one than declared, on purpose. */
  readonly override: Override | null;
  readonly pause: Pause | null;
  /** A promotion that a person has asked for and that is not done yet. */
  readonly request: PromotionRequest | null;
  readonly synchronous: Synchronous | null;
  /** null: the primary needs none. */
  readonly lease: Lease | null;
  /** What failovers have lost, newest last. */
  readonly losses: readonly Loss[];
  /** What accepted restores have left behind, newest last. */
  readonly givenUp: readonly Loss[];
  readonly servers: readonly ServerStatus[];
  readonly conditions: readonly Condition[];
  /** Absent if the operator predates 0.3.0. */
  readonly warnings?: readonly Warning[];
  /** Addresses (`host:port`) for applications; absent if the operator predates 0.3.0. */
  readonly endpoints?: readonly string[];
  readonly lastChange: LastChange | null;
  /** The one that is asked for or being taken, in words; null: none. */
  readonly backupUnderWay: string | null;
  readonly lastBackup: BackupResult | null;
  /** The restore test or the preview that is asked for or under way, in words; null: none. */
  readonly rehearsalUnderWay: string | null;
  readonly lastDrill: TrialResult | null;
  /** Oldest first; where each of them is. */
  readonly backups: readonly BackupStatus[];
  /** Absent: the spec wants none. */
  readonly offSite?: OffSiteStatus;
  /** What follows another PostgreSQL, as its primary says; absent: nothing, or it has not said it lately. */
  readonly subscriptions?: readonly SubscriptionStatus[];
  /** Failover slots that are not synchronized to every standby; absent if there are none. */
  readonly unsafeSlots?: readonly UnsafeSlot[];
  /** In the spec's order. */
  readonly schedules: readonly ScheduleStatus[];
  /** The decision of this moment: rule id and sentence. */
  readonly decision: { readonly rule: string; readonly because: string };
}

export interface SubscriptionStatus extends Subscription {
  /** ISO 8601: it may lack changes that were lost then; absent: it does not. */
  readonly lacksSince?: string;
}

export type Phase =
  | 'Creating'
  | 'Switchover'
  | 'Failover'
  | 'Ready'
  | 'Degraded'
  | 'Unavailable'
  | 'Paused'
  | 'Deleting';

/** Which standbys have a commit before it is acknowledged, in words: `1 of pg2, pg3`. */
export interface Synchronous {
  /** What the primary is told; null: to wait for nobody. */
  readonly wanted: string | null;
  /** What is true of every commit that was acknowledged; null: nothing. */
  readonly guaranteed: string | null;
}

/** Under what the primary accepts writes. */
export interface Lease {
  readonly ttlMs: number;
  /** Until the last one that was granted is over; null when none is known. */
  readonly leftMs: number | null;
  /** They must promise to wait when no operator answers. */
  readonly peers: readonly string[];
  /** So many of them need not; absent: all must. */
  readonly maySkip?: number;
}

export interface ServerStatus {
  readonly name: string;
  readonly node: string | null;
  /** Address and port at which clients reach it. */
  readonly address: string | null;
  readonly role: 'primary' | 'standby' | null;
  /** `running`, `streaming`, `stopped`, `cloning from pg1 …`, `unknown`, … */
  readonly state: string;
  /** It has reported lately. */
  readonly known: boolean;
  /** It streams, and the primary says so, too; or another standby does that it follows. */
  readonly streaming: boolean;
  /** Absent: the spec names no upstream for it, or it is no standby now. */
  readonly follows?: Following;
  /** It is behind on purpose. */
  readonly late: boolean;
  readonly timeline: number | null;
  readonly receivedLsn: string | null;
  readonly replayedLsn: string | null;
  readonly lagBytes: number | null;
  /** As the server that it streams from sees it; absent: it streams from nobody. */
  readonly replication?: ReplicationStatus;
  /** Why its replay stands still, and what ends that; absent: it does not. */
  readonly replayHeldBy?: string;
  /** null while nothing is known of them. */
  readonly connections: Connections | null;
  /** Room in its data volume; null while nothing is known of it. */
  readonly dataVolume: VolumeSpace | null;
  /** null while nothing is known of it. */
  readonly archive: ArchiveStatus | null;
  /** Absent if the server is not reporting or predates 0.3.0. */
  readonly workers?: readonly WorkerReport[];
  /** When the user-supplied certificate expires (ISO 8601); absent if none is reported. */
  readonly certificateExpiresAt?: string;
  /** May become primary by a switchover now. */
  readonly eligible: boolean;
  readonly because: string;
}

/** The leader passes its tracked conditions, which include the grace period and `since`. */
export function statusOf(
  view: View,
  decision: Decision,
  conditions: readonly Condition[] = verdictsOf(view, decision).map(conditionOf),
): Status {
  const { spec, state } = view;
  return {
    cluster: spec.cluster,
    generation: view.generation,
    ...imagesOf(view),
    source: { ...view.situation.record.source, appliedAt: view.situation.record.appliedAt },
    followed: view.situation.record.followed ?? null,
    phase: phaseOf(view, conditions),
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
    losses: state.losses.filter(({ isGivenUp }) => isGivenUp !== true),
    givenUp: state.losses.filter(({ isGivenUp }) => isGivenUp === true),
    servers: view.servers.map((server) => serverStatus(view, server)),
    conditions,
    warnings: warningsOf(view),
    endpoints: endpointsOf(view),
    lastChange: state.lastChange,
    backupUnderWay: wordsOf('backup-waits', decision),
    lastBackup: state.lastBackup,
    rehearsalUnderWay: wordsOf('rehearsal-waits', decision),
    lastDrill: state.lastDrill,
    backups: backupsOf(view),
    ...offSiteStatus(view),
    ...swarmLeadOf(view),
    ...subscriptionsOf(view),
    ...unsafeSlotsOf(view),
    schedules: schedulesOf(view),
    decision: { rule: decision.rule, because: decision.because },
  };
}

function subscriptionsOf({ primary, state }: View): Pick<Status, 'subscriptions'> {
  const { subscriptions = [] } = primary?.report?.logical ?? {};
  if (subscriptions.length === 0) return {};
  return {
    subscriptions: subscriptions.map((each) => {
      const loss = lossOf(state.losses, each);
      return loss === null ? each : { ...each, lacksSince: loss.at };
    }),
  };
}

function swarmLeadOf({ primary, swarm }: View): Pick<Status, 'swarmLead'> {
  const node = primary?.nodeId ?? null;
  const lead = node === null ? null : badlyPlacedLead(swarm?.nodes ?? [], new Set([node]));
  return lead === null ? {} : { swarmLead: lead.hostname };
}

function imagesOf({ spec, state, swarm, situation }: View): Pick<Status, 'image' | 'upgrade'> {
  if (spec.image !== null) return { image: spec.image };
  const image = recordedImage(state, swarm?.services ?? [], situation.image);
  return isSameImage(image, situation.image) ? { image } : { image, upgrade: situation.image };
}

function phaseOf(view: View, conditions: readonly Condition[]): Phase {
  if (view.situation.record.deletion !== null) return 'Deleting';
  if (view.state.systemIdentifier === null) return 'Creating';
  const { change, paused } = view.state;
  if (change !== null) return change.kind === 'failover' ? 'Failover' : 'Switchover';
  if (view.primary?.asPrimary == null) return 'Unavailable';
  if (paused !== null) return 'Paused';
  return conditions.every(({ status }) => status === 'True') ? 'Ready' : 'Degraded';
}

function synchronousOf({ state, spec }: View): Synchronous | null {
  const { wanted, guaranteed } = state.sync;
  const isConcerned =
    wanted !== null || guaranteed !== null || spec.replication.synchronous !== null;
  if (!isConcerned) return null;
  return {
    wanted: wanted === null ? null : describeSet(wanted),
    guaranteed: guaranteed === null ? null : describeSet(guaranteed),
  };
}

function leaseOf({ state, situation, nowMs }: View): Lease | null {
  if (state.contract === null) return null;
  const ends = situation.observation.grants.map(({ endsAtMs }) => endsAtMs - nowMs);
  const leftMs = ends.length === 0 ? null : Math.max(0, Math.round(Math.max(...ends)));
  const { ttlMs, ...rest } = state.contract;
  return { ttlMs, leftMs, ...rest };
}

/** As declared and at work; whether somebody should look at its archives is another question. */
export const isServing = (status: Status): boolean =>
  ['Ready', 'Degraded'].includes(status.phase) && unmetRequirement(status) === undefined;

/** The first condition that prevents a waiting command from reporting success. */
export const unmetRequirement = ({ conditions }: Status): Condition | undefined =>
  conditions
    .filter(({ type }) => REQUIRED_FOR_SERVICE.includes(type))
    .find(({ status, reason }) => status === 'False' || reason === AWAITING_EVIDENCE);

function endpointsOf({ spec: { endpoint, servers }, swarm }: View): readonly string[] {
  if (endpoint === undefined) return [];
  const nodes = endpointNodes(endpoint.nodes ?? servers.map(({ node }) => node), swarm);
  return [...new Set(nodes.map(({ address }) => `${address}:${endpoint.port}`))];
}

function serverStatus(view: View, server: ServerView): ServerStatus {
  const follows = followingOf(view, server);
  const { workers, certificateExpiresAt } = server.report ?? {};
  return {
    name: server.name,
    node: server.nodeName,
    address: addressOf(view, server),
    role: isIdle(server, view) ? 'standby' : roleOf(server),
    state: stateOf(view, server),
    known: server.report !== null,
    streaming: isFed(server, view),
    ...(follows === null ? {} : { follows }),
    late: isDelayed(server.spec),
    ...positionsOf(view, server),
    ...replicationOf(view, server),
    connections: (server.asPrimary ?? server.asStandby)?.connections ?? null,
    dataVolume: dataVolumeFigures(server.report),
    archive: archiveFigures(server.report, view.situation.now),
    ...(workers === undefined ? {} : { workers }),
    ...(certificateExpiresAt === undefined ? {} : { certificateExpiresAt }),
    ...eligibility(view, server),
  };
}

const wordsOf = (wanted: string, { findings }: Decision): string | null =>
  findings.find(({ rule }) => rule === wanted)?.because ?? null;

function addressOf(view: View, { nodeId, spec }: ServerView): string | null {
  const node = view.swarm?.nodes.find(({ id }) => id === nodeId);
  return node === undefined ? null : `${node.address}:${String(spec.port)}`;
}

function roleOf({ asPrimary, asStandby }: ServerView): ServerStatus['role'] {
  if (asPrimary !== null) return 'primary';
  return asStandby === null ? null : 'standby';
}

function positionsOf(
  view: View,
  { asPrimary, asStandby }: ServerView,
): Pick<ServerStatus, 'timeline' | 'receivedLsn' | 'replayedLsn' | 'lagBytes'> {
  if (asPrimary !== null) {
    const { timeline, lsn } = asPrimary;
    return { timeline, receivedLsn: lsn, replayedLsn: lsn, lagBytes: null };
  }
  if (asStandby === null) {
    return { timeline: null, receivedLsn: null, replayedLsn: null, lagBytes: null };
  }
  const { timeline, receivedLsn, replayedLsn } = asStandby;
  const current = view.primary?.asPrimary?.lsn ?? null;
  const lag = current === null ? null : lagBytes(current, replayedLsn);
  return { timeline, receivedLsn, replayedLsn, lagBytes: lag };
}

function replicationOf(
  view: View,
  server: ServerView,
): Pick<ServerStatus, 'replication' | 'replayHeldBy'> {
  const replication = seenFromUpstream(view, server);
  const heldBy = server.asStandby?.heldBy;
  return {
    ...(replication === null ? {} : { replication }),
    ...(heldBy === undefined ? {} : { replayHeldBy: heldBy }),
  };
}

function stateOf(view: View, server: ServerView): string {
  const { report } = server;
  if (report === null) return 'unknown';
  if (report.busy !== null) return report.busy;
  if (server.asPrimary !== null) return 'running';
  if (server.asStandby !== null) return standbyState(server, view);
  if (isIdle(server, view) && report.problem === null && report.postgres.state === 'stopped') {
    return whyNotReady(server, view) === null ? 'ready to take over' : 'not ready';
  }
  return report.problem === null
    ? report.postgres.state
    : `${report.postgres.state} (${report.problem.reason})`;
}

function standbyState(server: ServerView, view: View): string {
  const streams = isFed(server, view);
  if (!isDelayed(server.spec)) return streams ? 'streaming' : 'not streaming';
  return isFollowing(server, view) ? describeFeed(server.spec, streams) : 'behind the archive';
}

/** Whether a switchover to this server would be begun now, and the rule's own words if not. */
export function eligibility(
  view: View,
  server: ServerView,
): { readonly eligible: boolean; readonly because: string } {
  if (server.name === view.state.primary) return { eligible: false, because: 'it is the primary' };
  const because = volumeObstacle(server, view) ?? switchoverObstacle(view, server)?.because ?? null;
  return because === null
    ? {
        eligible: true,
        because: isShared(view)
          ? 'it sees the data on the shared storage'
          : 'it streams and is close enough behind',
      }
    : { eligible: false, because };
}
