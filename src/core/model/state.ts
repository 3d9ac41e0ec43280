import {
  type LoginRotations,
  type InitialDatabase,
  type MissingDatabase,
  type TruncatedNameList,
} from '../postgres/types';
import { type KnownOffSiteDamage, type RestoreDrillFinding } from './types/off-site';
import { type ArchivePausesByServer } from './types/archive';
import {
  type BackupResult,
  type BackupTask,
  type DumpLoadResult,
  type DumpLoadTask,
  type FileLoad,
  type ScheduleFailure,
} from './types/backup';
import type { Lsn } from '../postgres/lsn';
import {
  type RestoreResult,
  type RestoreTask,
  type ScratchRestoreResult,
  type ScratchRestoreTask,
} from './types/restore';
import type { LeaseContract, WalDivergence, SyncStandbySet } from './protocol';
import {
  type DetectedRollback,
  type OverrideNotice,
  type TermHistory,
} from './types/outdated-state';
import { type ServerStorage, type ServerWithStorage } from './types/storage';
import { type ImportTask } from './types/import';
import {
  type MajorUpgradeTask,
  type RetiredSystem,
  type SystemChange,
} from './types/major-upgrade';
import { type CancelledRequest } from './types/operations';
import { type ConfirmedLsns, type WalPosition } from '../postgres/replication-types';
import { type ActiveRetention } from './types/retention';
import {
  type FileSource,
  type DelayedStandbySpec,
  type SyncReplicationSpec,
  type Spec,
  type SpecRecord,
} from './spec/spec';

/**
 * The cluster's state record. It holds everything that must survive an operator restart and cannot
 * be rediscovered by observing the cluster. The operator leader and CLI commands update it by
 * compare-and-set.
 */
export interface ClusterState {
  readonly cluster: string;
  /**
   * A unique ID, generated when the cluster is first applied. It is used to derive the cluster's
   * keys and passwords.
   */
  readonly uid: string;
  /** A unique ID for this record, set only if `uid` was reused from an earlier cluster. */
  readonly incarnation: string | null;
  /**
   * The identity of the earlier cluster whose `uid` was reused. Cleared when the first primary is
   * chosen.
   */
  readonly predecessor: ClusterIdentity | null;
  /**
   * Increases whenever a new operator becomes the leader, so that writes from the previous leader
   * fail.
   */
  readonly leaderEpoch: number;
  /** Incremented at every change of primary; 0 until the first primary is chosen. */
  readonly term: number;
  /**
   * The term history and revision, which servers use to detect a rollback of this record. Read it
   * with `getRecordTermHistory`.
   */
  readonly lineage: TermHistory;
  /**
   * The detected rollback, if any. It is cleared once the primary chosen by the user accepts
   * writes.
   */
  readonly rollback: DetectedRollback | null;
  /** The only server that is allowed to accept writes in the current term. */
  readonly primary: string | null;
  /**
   * PostgreSQL's system identifier; null until the first primary has been initialized or adopted.
   */
  readonly systemIdentifier: string | null;
  /**
   * The server on which the cluster is being initialized; null unless initialization is in
   * progress.
   */
  readonly initializingServer: string | null;
  /**
   * The data volume that each server is expected to use. A server has no entry until its volume has
   * been initialized.
   */
  readonly volumes: Readonly<Record<string, RegisteredVolume>>;
  /** The declared servers, and the removed servers that are still needed. Null until recorded. */
  readonly members: readonly Member[] | null;
  /**
   * The durability that was last in force, or null for asynchronous replication. Read it with
   * `getActiveDurability`. Absent until it is recorded, which differs from null.
   */
  readonly durability?: SyncReplicationSpec | null;
  /**
   * Set if a file that omits `replication.synchronous` gets the current default. A cluster from
   * before 0.6.0 stays asynchronous until it is upgraded, or its file has named the setting.
   */
  readonly usesDefaultDurability: boolean;
  /** The current storage locations. Servers that use only ordinary Docker volumes have no entry. */
  readonly storage: readonly ServerWithStorage[];
  /**
   * A pending storage move, requested with `pgswarm reclone`. It is cleared when cloning starts.
   */
  readonly storageMove: StorageMove | null;
  /** The timeline of this term's primary; null until it has been reported. */
  readonly timeline: number | null;
  /**
   * The lease settings that the current primary has acknowledged. The primary may know of more
   * peers than are listed here, but never fewer. If null, the primary may be running without a
   * lease, so missing heartbeats do not prove that it has stopped.
   */
  readonly contract: LeaseContract | null;
  readonly contractHandshake: ContractHandshake | null;
  readonly promotion: PendingPromotion | null;
  readonly sync: SyncReplicationState;
  /**
   * The latest notice for which the guarantee was withdrawn, with the last revision before that.
   * Standbys report a notice for the rest of its term.
   */
  readonly overrideNotice: (OverrideNotice & { readonly afterRevision: number }) | null;
  /**
   * The primary's WAL position, recorded when a standby was last seen lagging by more than
   * `failover.maxLag`, and periodically with synchronous replication.
   */
  readonly primaryPosition: (PrimaryPosition & { readonly at: string }) | null;
  /**
   * The standby replication slots that are guaranteed to receive WAL before logical subscribers do.
   * Valid only in the given term.
   */
  readonly subscribersAwait: { readonly term: number; readonly slots: readonly string[] } | null;
  /**
   * The image that the servers run, unless the spec sets one. It changes on request or during the
   * spec's update window. Null until it is recorded, in which case the
   * servers keep their current image.
   */
  readonly image: string | null;
  /** The image for which a user has accepted different collation versions. */
  readonly collationChangeImage: string | null;
  /** Keeps the operator from reverting a failover or manual promotion to match the spec. */
  readonly override: PrimaryOverride | null;
  /** The pending `pgswarm promote` request; null if there is none. */
  readonly request: PromotionRequest | null;
  /** The sorted names of the servers that were fenced with `pgswarm fence`. */
  readonly fenced: readonly string[];
  /**
   * The password rotation state for each role changed by `pgswarm password`. Null if no password
   * has been rotated.
   */
  readonly logins: LoginRotations | null;
  /**
   * Set if the cluster took over an existing database and keeps the passwords stored in it. The
   * value is `pending` until the password rotations recorded in that database have been merged into
   * `logins`.
   */
  readonly inheritedPasswords: 'pending' | 'recorded' | null;
  /**
   * The fingerprint of the new control key during a root key rotation. Null if no rotation is in
   * progress or the servers have not switched to the new keys yet.
   */
  readonly key: string | null;
  /** The imported database that stands for the default one. See `withAdoptedDatabase`. */
  readonly adoptedDatabase: InitialDatabase | null;
  /** The declared databases that a primary last reported as missing. */
  readonly missingDatabases: readonly MissingDatabase[];
  /** While set, the operator takes no action but continues to grant leases. */
  readonly paused: ClusterPause | null;
  /** The rolling restart in progress. */
  readonly restart: RollingRestart | null;
  /** The pending reclone requests, keyed by server. */
  readonly reclones: Readonly<Record<string, RecloneRequest>>;
  /** The number of rollouts that the operator has started for a given spec generation. */
  readonly rollouts: RolloutCounter | null;
  /** The servers on which archiving is paused, and when each pause expires. */
  readonly archivePauses: ArchivePausesByServer;
  /** The pending or running task that loads a dump into the primary. */
  readonly load: DumpLoadTask | null;
  readonly lastLoad: DumpLoadResult | null;
  /** The `pgswarm load` commands that are loading a file, or are waiting to. */
  readonly fileLoads: readonly FileLoad[];
  /** The latest requests that another operation or a user ended, oldest first. */
  readonly cancelled: readonly CancelledRequest[];
  /** The requested or running backup. */
  readonly backup: BackupTask | null;
  readonly lastBackup: BackupResult | null;
  /** The state of each active backup schedule, keyed by schedule name. */
  readonly schedules: Readonly<Record<string, ScheduleState>>;
  /**
   * Scheduled backup failures, with at most one entry per schedule. Unlike `schedules`, this list
   * includes suspended schedules.
   */
  readonly scheduleFailures: readonly ScheduleFailure[];
  /** The retention policy in effect. Read it with `getActiveRetention`. Null until recorded. */
  readonly retention: ActiveRetention | null;
  /** The requested or running restore drill or preview. */
  readonly scratchRestore: ScratchRestoreTask | null;
  readonly lastDrill: ScratchRestoreResult | null;
  /**
   * The result of the last off-site restore drill that was conclusive. Drills from a local archive
   * do not overwrite it.
   */
  readonly offSiteFinding: RestoreDrillFinding | null;
  readonly offSiteDamage: KnownOffSiteDamage | null;
  /** The active restore drill schedule. */
  readonly drillSchedule: ScheduleState | null;
  readonly lastPreview: ScratchRestoreResult | null;
  /** Set in a restored cluster until it replaces its source. See `backups/restore/held-copy.ts`. */
  readonly isHeldCopy: boolean;
  /** The import from which the cluster was created. */
  readonly import: ImportTask | null;
  /** The major version of the data; null until a major upgrade has been declared. */
  readonly postgresVersion: number | null;
  /** The major upgrade that the spec declares, until a user accepts it. */
  readonly majorUpgrade: MajorUpgradeTask | null;
  /** The database systems that major upgrades have replaced, oldest first. */
  readonly retiredSystems: readonly RetiredSystem[];
  /** The major upgrades and undos, oldest first. */
  readonly systemChanges: readonly SystemChange[];
  /** The system whose outdated columns a user has recomputed after its major upgrade. */
  readonly recomputedSystem: string | null;
  /** Columns with values of an earlier major version that came from a load or an import. */
  readonly loadedColumns: TruncatedNameList | null;
  /** The `loadedColumns` that have arrived since the confirmation in `recomputedSystem`. */
  readonly unconfirmedColumns: TruncatedNameList | null;
  /** The time of the last confirmation (ISO 8601). Older dumps can contain outdated values. */
  readonly recomputedAt: string | null;
  /** The last export of a recovery file that includes this cluster. */
  readonly recoveryFile: RecoveryFileExport | null;
  /** The requested or running in-place restore. */
  readonly restore: RestoreTask | null;
  readonly lastRestore: RestoreResult | null;
  /** The terms that ended because a user accepted an in-place restore, oldest first. */
  readonly restoredTerms: readonly number[];
  /** The timeline that the last accepted in-place restore started. */
  readonly restoredTimeline: number | null;
  /**
   * The terms that ended in a failover while synchronous replication protected all acknowledged
   * commits. Limited to `MAX_DATA_LOSS_RECORDS` entries.
   */
  readonly synchronousTerms: readonly number[];
  /** The recorded data losses, newest last and limited to `MAX_DATA_LOSS_RECORDS` entries. */
  readonly losses: readonly DataLoss[];
  /**
   * The directories of diverged WAL that the adopted volumes already had. These losses belong to the
   * cluster that was deleted.
   */
  readonly earlierDivergences: readonly string[];
  /** A counter that provides unique IDs for role changes, rollouts and restores. */
  readonly changes: number;
  /** The role change in progress. */
  readonly change: RoleChange | null;
  /** The last aborted switchover. Used to compute the backoff before the next attempt. */
  readonly abortedSwitchover: AbortedSwitchover | null;
  readonly lastChange: LastRoleChange | null;
  /** The cluster's events, newest last and limited to `MAX_STORED_EVENTS` entries. */
  readonly events: readonly ClusterEvent[];
  /** For each server, the ID of the last PostgreSQL interruption that was recorded in `events`. */
  readonly interruptions: Readonly<Record<string, string>>;
}

/** An LSN that the primary reached during `term`. It has no meaning in any other term. */
export interface PrimaryPosition {
  /** Known only to the leader that observed the position. */
  readonly timeline?: number;
  readonly term: number;
  readonly lsn: Lsn;
  /** The LSN that each standby has confirmed to the primary. Absent before 0.4.0. */
  readonly confirmed?: ConfirmedLsns;
}

export interface StorageMove {
  readonly server: string;
  readonly to: ServerStorage;
}

export interface RegisteredVolume {
  readonly volumeId: string;
  /** The node on which the volume was last seen. Absent before 0.4.0. */
  readonly nodeId?: string;
}

/** The settings that a server keeps after its entry has been removed from the spec. */
export interface Member {
  readonly name: string;
  readonly port: number;
  readonly delayed?: DelayedStandbySpec;
  readonly priority?: number;
  /** Set if the server is removed, and last reported WAL or backups that no other server had. */
  readonly hasOnlyCopies?: true;
}

/**
 * The synchronous replication state. All fields are null in an asynchronous cluster. `wanted` and
 * `guaranteed` differ only during a transition, until PostgreSQL has applied the new set and its
 * standbys have caught up.
 */
export interface SyncReplicationState {
  /** The synchronous standbys that the primary is instructed to wait for. */
  readonly wanted: SyncStandbySet | null;
  /** Every acknowledged commit has been replicated to at least `number` servers in this set. */
  readonly guaranteed: SyncStandbySet | null;
  /**
   * The primary's LSN when `wanted` took effect. Once enough standbys in `wanted` have flushed WAL
   * up to this LSN, `wanted` becomes the guaranteed set.
   */
  readonly barrier: Lsn | null;
  /** Set while `wanted` has applied to every commit of a promoted primary. */
  readonly isInitial?: true;
  /** Replaces `isInitial` if `wanted` changes before the first guarantee. It has every commit of this term. */
  readonly termHolders?: SyncStandbySet;
}

export interface ContractHandshake {
  readonly term: number;
  /** Increases whenever the contract in the primary's assignment changes. */
  readonly revision: number;
  /** The contract that will be recorded once the primary has confirmed this revision. */
  readonly offer: LeaseContract | null;
}

/** Where a term began. See `availability/failover/pending-promotion.ts`. */
export interface PendingPromotion {
  readonly term: number;
  /** The end of the chosen server's WAL. */
  readonly start: WalPosition;
  /** The end of the acknowledged commits, if it is known to lie before `start`. */
  readonly acknowledged?: WalPosition;
  /** The highest timeline ID that an earlier primary may have used. */
  readonly reservedTimeline: number;
  /** The replaced primary, if it may take over again. */
  readonly fallback: string | null;
  /** Whether the chosen server is a stopped former primary. */
  readonly isStopped: boolean;
  /** See `availability/failover/manual-timelines.ts`. */
  readonly hasAmbiguousWal?: true;
}

export interface PrimaryOverride {
  /** The number of consecutive overrides. */
  readonly number: number;
  /**
   * The primary that the spec declared when the override was created. Declaring a different primary
   * ends the override.
   */
  readonly declared: string;
  readonly from: string;
  readonly to: string;
  readonly reason: string;
  readonly at: string;
}

export interface PromotionRequest {
  readonly to: string;
  readonly at: string;
  readonly by: string;
  /** The user has accepted data loss, so the LSN and quorum checks are skipped. */
  readonly acceptsLoss: boolean;
  /**
   * The user has confirmed that the old primary is down, so the operator does not need to verify
   * this.
   */
  readonly primaryIsDead: boolean;
  /** How long the command waits for the promotion to start. */
  readonly waitMs: number;
}

export interface ClusterPause {
  readonly since: string;
  readonly by: string;
}

export interface RollingRestart {
  readonly id: string;
  /** The servers that remain to be restarted, in order. */
  readonly servers: readonly string[];
  /** The automatic rollout that triggered this restart. Absent if a user requested the restart. */
  readonly rollout?: Rollout;
}

/** A user's request to replace a standby's data. */
export interface RecloneRequest {
  readonly id: string;
  readonly by: string;
  /**
   * Set if the user discarded this server's data with `pgswarm resolve`. PostgreSQL must not start
   * until the server has been recloned.
   */
  readonly isRequired?: true;
}

/**
 * A rolling restart that the operator starts automatically to apply a configuration or service
 * change.
 */
export interface Rollout {
  /** The reason as a clause, such as `max_connections changed`. */
  readonly because: string;
  /**
   * How the primary is restarted:
   * - `first`: in place before the standbys, because settings such as `max_connections` must not be
   *   lower on a standby than on the primary.
   * - `switchover`: as a standby, after a switchover.
   * - `last`: in place after the standbys, because none of them can take over without a loss.
   */
  readonly primary: 'first' | 'switchover' | 'last';
  /** Set if a user started it with `pgswarm restart --switchover`. */
  readonly isRequested?: true;
}

export interface RolloutCounter {
  readonly generation: number;
  /** When the first rollout began (ISO 8601). */
  readonly since: string;
  readonly count: number;
}

/** The state of an active schedule. Runs that were due before it became active are skipped. */
export interface ScheduleState {
  /**
   * The cron expression from the spec. Changing the expression or the time zone resets the
   * schedule.
   */
  readonly schedule: string;
  readonly timeZone: string;
  /** When the next run is due, or null if there are no further runs. */
  readonly nextDueAt: string | null;
  /** The due time of the last run, and when that run was actually requested. */
  readonly last: { readonly dueAt: string; readonly at: string } | null;
}

/**
 * A known or possible data loss. Its extent is unknown while `measured` is null. When the old
 * primary rejoins, the loss is measured, or the entry is removed if no commits were lost.
 */
export interface DataLoss {
  /** The term that ended with this loss. */
  readonly term: number;
  readonly server: string;
  readonly at: string;
  /**
   * The estimated amount of WAL, in bytes, that the old primary wrote but the new primary never
   * received.
   */
  readonly estimatedBytes: number | null;
  readonly measured: WalDivergence | null;
  /**
   * Set if the user discarded the data by accepting a restore. Otherwise, the data was lost in a
   * failover.
   */
  readonly isDiscarded?: true;
  /** Set if the lost commits were never acknowledged by the synchronous standbys. */
  readonly isUnacknowledged?: true;
  /** The OIDs of the subscriptions that may have lost changes; absent if none. */
  readonly subscriptions?: readonly number[];
}

export type RoleChangePhase = 'electing' | 'checkpointing' | 'stopping' | 'promoting';

/** Why a role change was started. Only causes that affect later decisions are recorded. */
export type RoleChangeCause =
  /** The primary still sends reports but cannot accept writes. */
  | 'unusable'
  /** A switchover is needed so that the primary can be restarted. */
  | 'restart';

export interface RoleChange {
  /** A unique ID of the form `<term>.<number>`. */
  readonly id: string;
  readonly kind: 'switchover' | 'failover' | 'restore';
  readonly from: string;
  /** The new primary; null until a failover has chosen one. */
  readonly to: string | null;
  readonly phase: RoleChangePhase;
  /** The reason as a clause, such as `its lease expired` or `declared in generation 4`. */
  readonly reason: string;
  /** Why the role change was started. Absent if the cause does not affect any decision. */
  readonly cause?: RoleChangeCause;
  /** Set for a switchover that no user requested and no fault forced. It must lose nothing. */
  readonly isRoutine?: true;
  /**
   * In a failover, the reason why the old primary can no longer write, or null if it may still be
   * writing. The standbys are asked for their LSNs once the old primary is known to have stopped
   * writing, so the LSNs that they report are final.
   */
  readonly stopEvidence: string | null;
  /** The old primary's last known LSN. */
  readonly knownLsn: Lsn | null;
  /** The spec generation that was in effect when the role change began. */
  readonly generation: number;
  /**
   * When the role change started. This wall-clock time is for display; timeouts use the operator
   * leader's monotonic clock.
   */
  readonly startedAt: string;
  /** In a switchover, when the old primary was told to stop. Absent before 0.3.0. */
  readonly stoppedAt?: string;
  /**
   * In a switchover, the old primary's final LSN, which is known once it has stopped. In a
   * failover, the last LSN that the elected standby received.
   */
  readonly shutdownLsn: Lsn | null;
  /**
   * Set if the new primary may be missing acknowledged commits. Absent if it has all of them, or if
   * the risk is unknown.
   */
  readonly isUnguarded?: true;
  /**
   * The term for which data loss was assessed when the new primary was chosen.
   */
  readonly assessedTerm?: number;
  /** The terms ended by earlier promotions that were still unfinished when this failover began. */
  readonly earlierTerms?: readonly number[];
}

/**
 * The result of a data loss assessment. It is `none` only if the new primary is proven to have
 * every acknowledged commit.
 */
export type DataLossStatus = 'none' | 'unknown' | 'measured';

export interface AbortedSwitchover {
  readonly generation: number;
  readonly to: string;
  readonly because: string;
  readonly at: string;
  /** The number of aborted attempts for this generation. */
  readonly attempts: number;
  /** Set if the primary was stopped for the attempt. */
  readonly hasCausedDowntime?: true;
  /** Set if a server or connection failed after that, rather than being too slow. */
  readonly isDueToFailure?: true;
  /** When the primary was told to stop, if it was. */
  readonly stoppedAt?: string;
  /** The time from `stoppedAt` until the primary acknowledged commits again, once it has. */
  readonly writeGapMs?: number;
}

export interface LastRoleChange {
  readonly kind: 'initialised' | 'adopted' | 'switchover' | 'failover' | 'restore';
  readonly from: string | null;
  readonly to: string;
  /** The cause of a failover, as in `RoleChange`. Absent before version 0.4.0. */
  readonly reason?: string;
  /**
   * The write downtime, or null if it could not be measured from start to finish by the same
   * operator leader.
   */
  readonly writeGapMs: number | null;
  /**
   * Set if the new primary accepts writes but commits are still blocked waiting for a synchronous
   * standby. This counts as downtime.
   */
  readonly areCommitsWaiting?: true;
  /** The old primary's final LSN; set only if it shut down cleanly during a switchover. */
  readonly endsAt?: Lsn;
  /** Set after a routine switchover away from the declared primary. The switch back is routine too. */
  readonly isRoutine?: true;
  /** Copied from `RoleChange.isUnguarded`. */
  readonly isUnguarded?: true;
  /** The amount of WAL lost. This is only a lower bound while `loss` is `unknown`. */
  readonly lostBytes: number;
  /**
   * The result of the data loss assessment, recorded for failovers and restores since 0.3.0. For a
   * restore, the discarded amount is not recorded here and the value is always `unknown`, because a
   * positive `lostBytes` would trigger the data loss alert. Measured amounts are stored in
   * `ClusterState.losses`.
   */
  readonly loss?: DataLossStatus;
  /**
   * The terms that ended with this failover. There is more than one if an elected standby failed
   * during promotion.
   */
  readonly terms?: readonly number[];
  readonly at: string;
}

export interface ClusterEvent {
  /** The time of the event on the operator leader's wall clock (ISO 8601). */
  readonly at: string;
  readonly term: number;
  /** The ID of the rule that caused the event or, for a user's action, the name of the command. */
  readonly rule: string;
  readonly message: string;
  /** The spec generation in effect; absent in events recorded by earlier pgswarm versions. */
  readonly generation?: number;
  /** The user, file or Git commit that the spec in effect came from. */
  readonly appliedBy?: string;
  /** For a role change, the observed state of each server, one line per server. */
  readonly evidence?: readonly string[];
}

/** What the state record knows about major upgrades. `majorUpgrade` is one that awaits a decision. */
export type UpgradeMemory = Pick<
  ClusterState,
  | 'retiredSystems'
  | 'systemChanges'
  | 'recomputedSystem'
  | 'recomputedAt'
  | 'loadedColumns'
  | 'unconfirmedColumns'
  | 'majorUpgrade'
>;

export const NO_UPGRADE_MEMORY: UpgradeMemory = {
  retiredSystems: [],
  systemChanges: [],
  recomputedSystem: null,
  recomputedAt: null,
  loadedColumns: null,
  unconfirmedColumns: null,
  majorUpgrade: null,
};

export interface ClusterIdentity extends UpgradeMemory, Pick<SpecRecord, 'formerDefaults'> {
  readonly uid: string;
  readonly systemIdentifier: string | null;
  readonly logins: LoginRotations | null;
  /** The sources that managed the cluster, and whose files may start it again; null if unknown. */
  readonly fileSources: readonly FileSource[] | null;
  readonly isHeldCopy: boolean;
  /** Set if a retention policy was in effect, as opposed to keeping everything. */
  readonly hadRetentionPolicy: boolean;
  /** The data volumes at the time of the deletion. A recovery file omits them, because it gets old. */
  readonly lastVolumes: readonly (ServerWithStorage & { readonly volumeId: string })[];
  /**
   * Set if the identity was imported from a recovery file. In that case, the cluster is never
   * initialized with an empty database.
   */
  readonly recovery: {
    /**
     * The `bootstrap` section with which the lost cluster was originally created, or null if it had
     * none.
     */
    readonly formerBootstrap: NonNullable<Spec['bootstrap']> | null;
  } | null;
}

export const IDENTITY_DEFAULTS = {
  ...NO_UPGRADE_MEMORY,
  logins: null,
  fileSources: null,
  isHeldCopy: false,
  hadRetentionPolicy: false,
  lastVolumes: [],
  recovery: null,
} as const satisfies Partial<ClusterIdentity>;

/** A part of a cluster whose change makes a recovery file outdated. */
export type RecoveryFileSubject =
  'servers' | 'retention' | 'store' | 'secrets' | 'version' | 'rootKey';

export interface RecoveryFileExport {
  /** ISO 8601. */
  readonly at: string;
  /** A subject is absent if it was unknown. */
  readonly contents: Readonly<Partial<Record<RecoveryFileSubject, string>>>;
}

/** The initial values of the fields that are stored only while they differ. Add new fields here. */
export const STATE_DEFAULTS = {
  ...NO_UPGRADE_MEMORY,
  incarnation: null,
  predecessor: null,
  lineage: { revision: 0, terms: [] },
  rollback: null,
  members: null,
  usesDefaultDurability: false,
  storage: [],
  storageMove: null,
  contractHandshake: null,
  promotion: null,
  overrideNotice: null,
  primaryPosition: null,
  subscribersAwait: null,
  image: null,
  collationChangeImage: null,
  logins: null,
  inheritedPasswords: null,
  key: null,
  adoptedDatabase: null,
  missingDatabases: [],
  reclones: {},
  fileLoads: [],
  cancelled: [],
  scheduleFailures: [],
  retention: null,
  offSiteFinding: null,
  offSiteDamage: null,
  isHeldCopy: false,
  import: null,
  postgresVersion: null,
  recoveryFile: null,
  restoredTerms: [],
  restoredTimeline: null,
  synchronousTerms: [],
  earlierDivergences: [],
  interruptions: {},
} as const satisfies Partial<ClusterState>;

/** Creates the state record for a new cluster. */
export function createInitialClusterState(
  cluster: string,
  uid: string,
  leaderEpoch: number,
): ClusterState {
  return {
    cluster,
    uid,
    leaderEpoch,
    term: 0,
    primary: null,
    systemIdentifier: null,
    initializingServer: null,
    volumes: {},
    timeline: null,
    contract: null,
    sync: { wanted: null, guaranteed: null, barrier: null },
    override: null,
    request: null,
    fenced: [],
    paused: null,
    restart: null,
    rollouts: null,
    archivePauses: {},
    load: null,
    lastLoad: null,
    backup: null,
    lastBackup: null,
    schedules: {},
    scratchRestore: null,
    lastDrill: null,
    drillSchedule: null,
    lastPreview: null,
    restore: null,
    lastRestore: null,
    losses: [],
    changes: 0,
    // eslint-disable-next-line no-restricted-syntax -- A new record has no role change to advance.
    change: null,
    abortedSwitchover: null,
    lastChange: null,
    events: [],
    ...STATE_DEFAULTS,
  };
}

/** Limits `events` to keep the state record well below Swarm's label size limit. */
export const MAX_STORED_EVENTS = 100;
export const MAX_DATA_LOSS_RECORDS = 20;
