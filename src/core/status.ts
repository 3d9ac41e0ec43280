/** What the user is told. The shape of `status -o json` is a contract. */
import { archiveStatus, type ArchiveStatus } from './archive/status';
import { type BackupResult, type BackupSummary } from './backup/task';
import { type TrialResult } from './restore/trial';
import { type VolumeSpace } from './disk-space';
import { isSameImage, recordedImage } from './swarm/image';
import { type ConditionType } from './rules/rule';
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
import { type ServerView, type View } from './situation';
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
  /** May become primary by a switchover now. */
  readonly eligible: boolean;
  readonly because: string;
}

export interface BackupStatus extends Omit<BackupSummary, 'verification'> {
  /** Servers whose archive volume has it; sorted. */
  readonly on: readonly string[];
  /** When it was last compared with its manifest, where that is longest ago; copies are compared by hash. */
  readonly verifiedAt: string | null;
  /** What is wrong with it, and where. */
  readonly problem: string | null;
  /** What was not tried of it, and why; absent: nothing. */
  readonly partly?: string;
}

export interface ScheduleStatus {
  readonly name: string;
  readonly schedule: string;
  readonly timeZone: string;
  readonly suspended: boolean;
  /** ISO 8601; in the past: it waits. null: it is suspended, or not followed yet. */
  readonly nextDueAt: string | null;
  /** The last moment that a backup was asked for, and when that was. */
  readonly lastDueAt: string | null;
  readonly lastBegunAt: string | null;
}

export interface Condition {
  readonly type: ConditionType;
  readonly status: 'True' | 'False';
  readonly reason: string;
  readonly message: string;
  /** ISO 8601; the leader knows since when, nobody else does. */
  readonly since?: string;
}

/** Troubles that no rule can see. */
export interface Troubles {
  /** Findings of a spec that was refused while the last good one stays in force. */
  readonly specRefusal: { readonly message: string } | null;
  /** Why the last step failed. */
  readonly failure: string | null;
  /** Why the Git repository is not followed as it should be. */
  readonly source?: SourceTrouble | null;
}

export interface SourceTrouble {
  /** Stable word in CamelCase. */
  readonly reason: string;
  readonly message: string;
}

const NO_TROUBLE: Troubles = { specRefusal: null, failure: null };

export function statusOf(view: View, decision: Decision, troubles: Troubles = NO_TROUBLE): Status {
  const { spec, state } = view;
  const conditions = conditionsOf(decision, troubles, state.systemIdentifier !== null);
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
    lastChange: state.lastChange,
    backupUnderWay: wordsOf('backup-waits', decision),
    lastBackup: state.lastBackup,
    rehearsalUnderWay: wordsOf('rehearsal-waits', decision),
    lastDrill: state.lastDrill,
    backups: backupsOf(view),
    ...offSiteStatus(view),
    ...swarmLeadOf(view),
    ...subscriptionsOf(view),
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

const CONDITIONS: Readonly<Record<ConditionType, string>> = {
  Ready: 'the primary accepts writes',
  ObjectsReady: 'network, secrets and services are as declared',
  ServersReady: 'every standby streams from the primary',
  Synchronous: 'commits are on as many standbys as declared',
  DatabasesReady: 'roles, databases and extensions are as declared',
  EndpointReady: 'every endpoint, if there are any, takes clients',
  WalArchived: 'every server archives its WAL',
  OffSiteCopy: 'the copy off site, if there is one, goes on',
  RecoveryWindow: 'every point since the oldest backup can be restored',
  RestoreDrill: 'the last restore test, if there was one, has brought the data back',
  BackupRecent: 'the last backup has succeeded, and none is overdue',
  DataVolume: 'every data volume has free disk space',
  ArchiveVolume: 'every archive volume has free disk space',
  Collations: 'indexes are sorted as the image’s collation library says',
  UpToDate: 'every server runs with the declared settings and image',
  PrimaryAsDeclared: 'the primary is the declared one',
  SpecValid: 'the spec is valid',
  SourceFollowed: 'the Git repository, if there is one, is followed',
};

/** Before the cluster has its first data there is nothing of which these could be said. */
const OF_DATA: readonly ConditionType[] = [
  'Synchronous',
  'OffSiteCopy',
  'RecoveryWindow',
  'RestoreDrill',
  'BackupRecent',
  'DataVolume',
  'ArchiveVolume',
  'Collations',
  'UpToDate',
  'EndpointReady',
  'DatabasesReady',
];
const OF_SERVERS: readonly ConditionType[] = ['Ready', 'ServersReady', 'WalArchived'];

/** What is lost when they are false is lost later, or nothing: the cluster serves. */
const PRECAUTIONS: readonly ConditionType[] = [
  'WalArchived',
  'OffSiteCopy',
  'RecoveryWindow',
  'RestoreDrill',
  'BackupRecent',
  'DataVolume',
  'ArchiveVolume',
  'Collations',
  'SourceFollowed',
];

/** As declared and at work; whether somebody should look at its archives is another question. */
export const isServing = ({ phase, conditions }: Status): boolean =>
  (phase === 'Ready' || phase === 'Degraded') &&
  conditions.every(({ type, status }) => status === 'True' || PRECAUTIONS.includes(type));

/** Every condition, always; one that no rule disputes is `True`. */
function conditionsOf(
  decision: Decision,
  { specRefusal, failure, source }: Troubles,
  hasData: boolean,
): Condition[] {
  return (Object.keys(CONDITIONS) as ConditionType[]).map((type) => {
    if (type === 'SourceFollowed' && source != null) return { type, status: 'False', ...source };
    if (type === 'SpecValid' && specRefusal !== null) {
      return { type, status: 'False', reason: 'SpecRefused', message: specRefusal.message };
    }
    if (type === 'ObjectsReady' && failure !== null) {
      return { type, status: 'False', reason: 'StepFailed', message: failure };
    }
    const raised = decision.findings.filter(({ condition }) => condition?.type === type);
    const [first] = raised;
    return first?.condition == null
      ? undisputed(type, hasData)
      : {
          type,
          status: 'False',
          reason: first.condition.reason,
          message: raised.map(({ because }) => because).join('; '),
        };
  });
}

function undisputed(type: ConditionType, hasData: boolean): Condition {
  if (!hasData && OF_SERVERS.includes(type)) {
    return { type, status: 'False', reason: 'Creating', message: 'the cluster is being created' };
  }
  if (!hasData && OF_DATA.includes(type)) {
    return { type, status: 'True', reason: 'NoDataYet', message: 'there is no data yet' };
  }
  return { type, status: 'True', reason: 'AsDeclared', message: CONDITIONS[type] };
}

function serverStatus(view: View, server: ServerView): ServerStatus {
  const follows = followingOf(view, server);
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
    dataVolume: server.report?.dataVolume ?? null,
    archive: archiveStatus(server.report?.archive ?? null, view.situation.now),
    ...eligibility(view, server),
  };
}

const wordsOf = (wanted: string, { findings }: Decision): string | null =>
  findings.find(({ rule }) => rule === wanted)?.because ?? null;

function backupsOf({ servers }: View): readonly BackupStatus[] {
  const copies = servers.flatMap(({ name, lastReport }) =>
    (lastReport?.backups ?? []).map((backup) => ({ name, backup })),
  );
  const ids = [...new Set(copies.map(({ backup }) => backup.id))].toSorted();
  return ids.flatMap((id) => {
    const those = copies.filter(({ backup }) => backup.id === id);
    const [first] = those;
    if (first === undefined) return [];
    const { verification: _, ...summary } = first.backup;
    const fates = new Set(those.flatMap(({ backup }) => backup.retention ?? []));
    const verified = those.flatMap(({ backup }) => backup.verification?.at ?? []);
    const wrong = those.find(({ backup }) => backup.verification?.problem != null);
    const partly = those.find(({ backup }) => backup.verification?.partly !== undefined);
    return {
      ...summary,
      retention: fates.size === 0 ? null : [...fates].join('; '),
      on: those.map(({ name }) => name).toSorted(),
      verifiedAt: verified.toSorted()[0] ?? null,
      problem:
        wrong === undefined
          ? null
          : `on ${wrong.name}: ${wrong.backup.verification?.problem ?? ''}`,
      ...(partly === undefined ? {} : { partly: partly.backup.verification?.partly ?? '' }),
    };
  });
}

const schedulesOf = ({ spec, state }: View): readonly ScheduleStatus[] =>
  spec.backup.schedules.map(({ name, schedule, timeZone, suspend }) => {
    const followed = state.schedules[name];
    return {
      name,
      schedule,
      timeZone,
      suspended: suspend,
      nextDueAt: followed?.nextDueAt ?? null,
      lastDueAt: followed?.last?.dueAt ?? null,
      lastBegunAt: followed?.last?.at ?? null,
    };
  });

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
