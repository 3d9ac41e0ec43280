/**
 * The messages between instance managers and the operator leader. A report describes an instance's
 * actual state, and the assignment in the response describes its desired state. Both are complete
 * rather than incremental, so the next message corrects any that was lost, duplicated or delayed.
 */
import type { DatabaseWarningsReport } from './postgres/contents';
import type { SegmentRange } from './archive/inventory';
import type { RecoveryWindowReport } from './archive/window-report';
import type { BackupInstruction } from './backup/backup';
import type { DumpLoadInstruction, DumpLoadProgress } from './backup/load';
import type { EndpointSettings } from './endpoint/route';
import type { BackupSummary, BackupTaskProgress } from './backup/task';
import type { VolumeSpace } from './disk-space';
import type { LogicalSlotReport } from './postgres/logical-slots';
import type { LoginRotations } from './postgres/logins';
import type { Lsn } from './postgres/lsn';
import type { OffSiteStoreReport, StoredOffSite, UploadContext } from './remote/report';
import type { BootstrapRestoreConfig } from './restore/bootstrap';
import type { ScratchRestoreInstruction, ScratchRestoreProgress } from './restore/scratch-restore';
import type {
  ArchiveSpec,
  DatabaseSpec,
  DelayedStandbySpec,
  PublicationSpec,
  RetentionSpec,
  RoleSpec,
  SubscriptionSpec,
} from './spec/spec';
import type { RestoreProgress, RestoreFeasibility, InPlaceRestoreRequest } from './restore/task';
import type { TimelineHistoryEntry } from './replication/timelines';
import { type WorkerReport } from './workers';
import { type DiskHealth } from './servers/disk-health';
import { type ReplicatedProgressMarkers, type VolumeLedger } from './rollback/ledger';
import { type RecordTermHistory } from './rollback/lineage';
import type { EndpointStatus } from './endpoint/status';
import type { ImportOrder, ImportReport, ImportSpec } from './import/task';
import type {
  MajorUpgradeOrder,
  MajorUpgradeReport,
  UpgradeFollowUp,
} from './major-upgrade/protocol';
import { type ServerActivity } from './activity/sessions';

/**
 * The protocol version, incremented for every task or order that earlier instance managers do not
 * support. The operator never requests a feature beyond the version that an instance reports.
 *
 * - 2: `leaveUpstream`
 * - 3: `recloneFor`
 * - 4: `settings.endpoint`
 * - 5: `isHandedOver`
 * - 6: `usesNextKey` and `endsAt`
 * - 7: `copiesOffSite`
 * - 8: `maySkip`
 * - 9: `through` and `idleSlots`
 * - 10: `subscribersAwait` and `outdatedSlots`
 * - 11: `settings.logical`
 * - 12: `isRemote`
 * - 13: `idle` and `take-over`
 * - 14: `settings.endpoint.proxy`
 * - 15: role attributes, network logins as `postgres`, and `drainMs`
 * - 16: `import` and `settings.isClosed`
 * - 17: `upgrade` and `upgradeFollowUp`
 * - 18: `measuresWal`, `isCancelled` for a load, and `findings` in reports
 */
export const PROTOCOL_VERSION = 18;
/** First protocol version that reports the end of its WAL when it is stopped for a major upgrade. */
export const MIN_PROTOCOL_FOR_MEASURED_STOP = 18;
/** First protocol version that supports `sftp`, `azure` and `retention` in `archive.remote`. */
export const MIN_PROTOCOL_FOR_EXTENDED_OFF_SITE = 18;
/** First protocol version that reports `findings`. */
export const MIN_PROTOCOL_FOR_ACTIVITY = 18;
/** First protocol version that can cancel the load of a backup. */
export const MIN_PROTOCOL_FOR_LOAD_CANCELLATION = 18;
/** First protocol version that supports recloning a standby that still has data. */
export const MIN_PROTOCOL_FOR_RECLONE = 3;
/** First protocol version that supports off-site uploads. */
export const MIN_PROTOCOL_FOR_OFF_SITE = 7;
/**
 * First protocol version that rolls back an unfinished in-place restore after the cluster has been
 * recreated. Such a restore can no longer be accepted.
 */
export const MIN_PROTOCOL_FOR_RESTORE_ROLLBACK = 3;

/**
 * First protocol version in which servers announce the primary to endpoints and let the endpoints
 * look up passwords.
 */
export const MIN_PROTOCOL_FOR_ENDPOINTS = 4;
/**
 * First protocol version in which a switchover target can be promoted as soon as the old primary
 * has shut down, without waiting for lease extensions to expire.
 */
export const MIN_PROTOCOL_FOR_FAST_SWITCHOVER = 5;
/**
 * First protocol version in which a server holds both the old and the new keys during a key
 * rotation.
 */
export const MIN_PROTOCOL_FOR_KEY_ROTATION = 6;
/**
 * First protocol version in which the old primary can start rejoining as a standby while the new
 * primary is being promoted.
 */
export const MIN_PROTOCOL_FOR_EARLY_REJOIN = 6;
/** First protocol version that supports declaring roles and databases in the spec. */
export const MIN_PROTOCOL_FOR_DATABASES = 4;
/** First protocol version in which a primary can extend its lease without reaching every peer. */
export const MIN_PROTOCOL_FOR_PEER_QUORUM = 8;
/** First protocol version that supports cascading replication. */
export const MIN_PROTOCOL_FOR_CASCADING = 9;
/** First protocol version in which servers manage logical replication slots. */
export const MIN_PROTOCOL_FOR_LOGICAL_SLOTS = 10;
/** First protocol version that supports declaring publications and subscriptions in the spec. */
export const MIN_PROTOCOL_FOR_LOGICAL_REPLICATION = 11;
/** First protocol version that supports restore drills from the off-site copy. */
export const MIN_PROTOCOL_FOR_OFF_SITE_DRILLS = 12;
/** First protocol version that supports transparent endpoints (`pooling: none`). */
export const MIN_PROTOCOL_FOR_PROXY = 14;
/** First protocol version that supports role attributes and network logins as `postgres`. */
export const MIN_PROTOCOL_FOR_ROLE_ATTRIBUTES = 15;
/** First protocol version that supports imports. */
export const MIN_PROTOCOL_FOR_IMPORT = 16;

/** The heartbeat interval when nothing changes. */
export const HEARTBEAT_INTERVAL_MS = 1000;
/** A report older than this is stale, and its server's state is `unknown`. */
export const REPORT_MAX_AGE_MS = 3500;
/** How long an instance manager waits for a response before also trying the other operators. */
export const HEARTBEAT_TIMEOUT_MS = 1500;
/**
 * Heartbeat responses that take longer than this are discarded. A slow response does not lengthen
 * the lease, which is measured from when the heartbeat was sent.
 */
export const HEARTBEAT_RESPONSE_MAX_AGE_MS = 3500;
/** A long poll is answered after this time even if the assignment has not changed. */
export const ASSIGNMENT_POLL_TIMEOUT_MS = 20_000;

// ── instance → leader ────────────────────────────────────────────────────────────────────────

export interface Report {
  readonly cluster: string;
  readonly server: string;
  /** A random ID, generated each time the instance manager starts. */
  readonly bootId: string;
  /** The instance manager's `PROTOCOL_VERSION`; absent means 1. */
  readonly protocol?: number;
  /**
   * Incremented for each report since the instance manager started. Duplicate and out-of-order
   * reports are ignored.
   */
  readonly sequence: number;
  /**
   * The assignment that this instance is carrying out; null until it receives one. The task is
   * included because the operator can trust a "stopped" report only if the instance was told to
   * stop. Otherwise, PostgreSQL may already be restarting when the report arrives.
   */
  readonly obeys: {
    readonly leaderEpoch: number;
    readonly term: number;
    readonly task: AssignedTask['kind'];
    /** The lease contract that the primary is currently applying. */
    readonly contract: LeaseContract | null;
    /**
     * The ID of the roll call that this report answers. The reported LSNs and state were observed
     * after the roll call was received.
     */
    readonly rollCall: string | null;
  } | null;
  /** The Swarm task ID of this container; null outside Swarm. */
  readonly taskId: string | null;
  /**
   * The time until the server can be promoted. It must wait after extending the primary's lease and
   * after starting up.
   */
  readonly promiseLeftMs: number | null;
  /** Set once the primary has been told to stop and its last self-renewed lease has expired. */
  readonly isSelfRenewalOver?: true;
  /** Whether Swarm is stopping the container. A primary requests a switchover before it stops. */
  readonly isLeaving: boolean;
  /** The ID of the last completed restart request. */
  readonly restartedFor: string | null;
  /** The ID of the last completed reclone request; absent if none is known. */
  readonly reclonedFor?: string;
  /**
   * Whether a user has changed the database owner's password. Reported only by the primary, and
   * absent until checked.
   */
  readonly isPasswordChanged?: boolean;
  /**
   * The password rotations found in the database. Reported only by the primary, and only while
   * `inheritedPasswords` is pending.
   */
  readonly loginsInData?: LoginRotations;
  /**
   * The status of the declared roles and databases, reported only by the primary. Absent if none
   * are declared. Older versions omit this field.
   */
  readonly declared?: DeclaredObjectsReport;
  /**
   * The status of the publications and subscriptions, reported only by the primary. Absent if there
   * are none. Older versions omit this field.
   */
  readonly logical?: LogicalReplicationReport;
  /**
   * WAL that this server had but the new primary never received, as measured when this server
   * rejoined.
   */
  readonly divergence: WalDivergence | null;
  /**
   * The term in which this server was the primary, if it has since verified that all of its commits
   * reached the new primary.
   */
  readonly losslessTerm?: number;
  /**
   * The LSN from which the standby replayed WAL that its upstream never wrote, which makes its
   * reported LSNs unreliable. Absent if no such WAL was detected.
   */
  readonly strayLsn?: Lsn;
  /**
   * For a cascading standby, the name of its configured upstream, even if it is not currently
   * streaming. Absent for other servers.
   */
  readonly follows?: string;
  readonly volume: VolumeReport;
  /**
   * The metadata that the volume stores for rollback detection. Absent before version 0.3.0, and
   * until the volume has been used with an operator of that version or later.
   */
  readonly ledger?: VolumeLedger;
  /** The term in which this primary found that its volume had been rolled back. */
  readonly rolledBackInTerm?: number;
  /**
   * The end of a stopped server's WAL. It is measured only after a rollback of the state record or
   * a volume has been detected, or before a new cluster adopts existing data volumes.
   */
  readonly walEndLsn?: Lsn;
  readonly postgres: PostgresReport;
  /** The assigned settings that are not in effect; absent in earlier versions. */
  readonly settings?: SettingsReport;
  /** Progress of a long-running operation, such as `cloning from pg1, 120 of 300 MB`. */
  readonly busy: string | null;
  /** Why the instance cannot carry out its assignment. It keeps retrying with backoff. */
  readonly problem: ServerProblem | null;
  /** The ID of the role change or backup that requested the last completed CHECKPOINT. */
  readonly checkpointedFor: string | null;
  /**
   * Set while a requested checkpoint or a shutdown checkpoint that has already taken more than a
   * second is making progress. Older versions omit this field.
   */
  readonly isCheckpointing?: true;
  /** Set while a requested checkpoint has made no progress for 30 s. Older versions omit this field. */
  readonly isCheckpointStalled?: true;
  /** The server's address on the cluster network; absent while unknown. */
  readonly address?: string;
  /**
   * Set if PostgreSQL accepts TLS connections. Absent in earlier versions and in images without
   * OpenSSL.
   */
  readonly isEncrypted?: true;
  /**
   * Why the certificate from the spec cannot be used; absent if it is in use or no certificate is
   * configured.
   */
  readonly certificateProblem?: string;
  /**
   * When the certificate in `tls.secret` expires (ISO 8601); absent if no such certificate is in
   * use.
   */
  readonly certificateExpiresAt?: string;
  /** The enabled background workers; absent in reports of versions before 0.3.0. */
  readonly workers?: readonly WorkerReport[];
  /**
   * The endpoints that are in contact with this server. Absent if the spec has no endpoint, or if the
   * server or an endpoint predates 0.3.0.
   */
  readonly endpoints?: readonly EndpointStatus[];
  /** Disk space on the data volume, reported even if PostgreSQL is stopped; null until measured. */
  readonly dataVolume: VolumeSpace | null;
  /** The health of the data disk. Absent if unknown. Versions before 0.3.0 omit this field. */
  readonly dataDisk?: DiskHealth;
  /** The status of off-site uploads. Reported only by the server that performs them. */
  readonly remote?: OffSiteReport;
  /** The WAL archiving status. Null until there is something to archive. */
  readonly archive: ArchiveReport | null;
  /** The progress of the current or most recent backup. */
  readonly backup: BackupTaskProgress | null;
  /** The progress of the most recent dump load, if any. Older versions omit this field. */
  readonly load?: DumpLoadProgress | null;
  /** The progress of an import. Reported by the server that copies it, and then by the primary. */
  readonly import?: ImportReport;
  /** Set until the server has applied the settings that admit clients after an import. */
  readonly isClosedToClients?: true;
  /** The first 100 databases that do not allow connections, as in the source of a cutover. */
  readonly closedDatabases?: readonly string[];
  /** The major versions and the progress of an upgrade. Older versions omit this field. */
  readonly majorUpgrade?: MajorUpgradeReport;
  /** The backups in the archive volume, oldest first. */
  readonly backups: readonly BackupSummary[];
  /** The state of the current or most recent restore drill or preview. */
  readonly rehearsal: ScratchRestoreProgress | null;
  /**
   * Whether the most recently requested recovery target can be reached from this server's archive.
   */
  readonly prospect: RestoreFeasibility | null;
  /** What the server is doing to prepare a restore. */
  readonly prospectProgress?: string;
  /**
   * The progress of an in-place restore. Set while the server uses the restored data directory and
   * still keeps the original one.
   */
  readonly restored: RestoreProgress | null;
  /**
   * The result of inspecting another server's data directory on shared storage. Absent until the
   * first check, or if not applicable.
   */
  readonly shared?: SharedStorageReport;
  /**
   * Collation mismatches and unreplicated objects. Absent until the databases have been inspected.
   * Older versions omit this field.
   */
  readonly contents?: DatabaseWarningsReport;
  /**
   * The server's logical replication slots. Absent if there are none or they have not been checked
   * yet. Older versions omit this field.
   */
  readonly logicalSlots?: readonly LogicalSlotReport[];
  /**
   * The slots in `synchronized_standby_slots`, if any. Changes are sent to logical subscribers only
   * after the standbys that use these slots have received them. On a standby, the setting takes
   * effect after promotion.
   */
  readonly subscribersAwait?: readonly string[];
  /**
   * Recent interruptions, oldest first. Absent if there have been none since the instance manager
   * started. Older versions omit this field.
   */
  readonly interruptions?: readonly PostgresInterruption[];
  /** Problems in PostgreSQL's statistics and catalogs. Absent until they have been read. */
  readonly findings?: readonly ActivityFinding[];
  /** The latest sample of the sessions, without query text. Older versions omit this field. */
  readonly activity?: ServerActivity;
  /** Set while the postmaster does not answer new connections. Older versions omit this field. */
  readonly areConnectionsHanging?: true;
}

export interface ActivityFinding {
  /** The condition that the finding makes False. Absent for a warning. */
  readonly type?: 'ClientsServed' | 'TransactionAge' | 'DataIntact';
  readonly reason: string;
  readonly message: string;
}

/** An event in which PostgreSQL exited unexpectedly or terminated all of its sessions. */
export interface PostgresInterruption {
  readonly id: string;
  readonly reason: InterruptionReason;
  /** Completes a sentence that begins `PostgreSQL on pg1`, for example `was stopped: …`. */
  readonly message: string;
}

export type InterruptionReason =
  /** Neither the operator leader nor enough peers renewed the lease in time. */
  | 'LeaseEnded'
  /** The watchdog process, which kills PostgreSQL when the lease expires, had exited. */
  | 'GuardGone'
  /** The instance manager was unresponsive when the lease expired. */
  | 'ManagerHung'
  /** The postmaster exited unexpectedly, or was killed because it hung. */
  | 'Crashed'
  /** A PostgreSQL process crashed, so the postmaster terminated all sessions. */
  | 'SessionsEnded'
  /** The container or host stopped without shutting PostgreSQL down cleanly. */
  | 'NotShutDown';

export interface DeclaredObjectsReport {
  /** Whether all roles and databases in the current spec have been applied or rejected. */
  readonly isDone: boolean;
  /** PostgreSQL's error message; null if everything matches the spec. */
  readonly problem: string | null;
  /** The roles whose passwords were changed manually. */
  readonly passwordsChanged: readonly string[];
  /**
   * The password rotations (`settings.logins`) that have been applied, as JSON; absent if there are
   * none.
   */
  readonly loginsDone?: string;
}

/** A subscription that was disabled when the cluster was restored from another cluster. */
export interface DisabledSubscription {
  readonly name: string;
  readonly database: string;
  /** Whether the source cluster declared it, in which case this cluster lacks its password. */
  readonly wasDeclared: boolean;
}

export interface LogicalReplicationReport {
  /** The undeclared subscriptions that are still disabled; absent if there are none. */
  readonly disabledByRestore?: readonly DisabledSubscription[];
  /**
   * Whether all publications and subscriptions in the current spec have been applied or rejected.
   */
  readonly isDone: boolean;
  /**
   * An error from reconciling a publication or from dropping an object that was removed from the
   * spec; null if there is none.
   */
  readonly problem: string | null;
  /**
   * The number of published tables that lack a replica identity, and the names of the first few.
   */
  readonly withoutIdentity?: { readonly count: number; readonly names: readonly string[] };
  /** The subscriptions, in spec order. */
  readonly subscriptions: readonly {
    readonly name: string;
    readonly database: string;
    /**
     * The subscription's OID; absent until the subscription has been created. Older versions omit
     * this field.
     */
    readonly oid?: number;
    readonly tables: number;
    /** The number of tables whose initial copy is complete. */
    readonly copied: number;
    /** Bytes transferred by the table copies in progress. */
    readonly copiedBytes: number;
    /** The amount of WAL on the publisher that has not been received yet; null if unknown. */
    readonly lagBytes: number | null;
    /**
     * The number of errors while applying changes or copying tables. PostgreSQL retries both
     * operations.
     */
    readonly errors: number;
    /** Why changes are not being replicated; null if replication works. */
    readonly problem: string | null;
  }[];
}

export interface SettingsReport {
  /**
   * Parameters, such as `max_connections`, that this standby cannot lower yet. The primary must
   * apply the new values first, and the standby must then restart.
   */
  readonly heldBack: readonly string[];
  /**
   * The error that prevented PostgreSQL from starting with the new settings. If set, PostgreSQL is
   * running with the previous settings.
   */
  readonly refused: ServerProblem | null;
  /**
   * The generation of the spec whose settings have been applied to PostgreSQL. Null while they are
   * being applied, and absent if unknown.
   */
  readonly generation?: number | null;
}

/** The status of WAL archiving on this server. */
export interface ArchiveReport {
  /** The WAL file that was archived last, and when (ISO 8601). */
  readonly last: {
    readonly file: string;
    readonly at: string;
    /** The end LSN of the file; absent unless it is a complete segment. */
    readonly endLsn?: Lsn;
  } | null;
  readonly failure: ArchiveFailure | null;
  /** The number of files that PostgreSQL has marked ready and that are not archived yet. */
  readonly waiting: number;
  /**
   * The time until WAL archiving resumes after `pgswarm archive pause`; null if archiving is not
   * paused.
   */
  readonly pausedLeftMs: number | null;
  /** Disk space on the archive volume; null if it could not be measured. */
  readonly room: VolumeSpace | null;
  /** The recovery window; null until it has been computed. */
  readonly window: RecoveryWindowReport | null;
  /** How long the server has had unarchived WAL; 0 if it has none. Absent in earlier versions. */
  readonly behindMs?: number;
  /** The first WAL file in a gap that could not be repaired; absent if there is no such gap. */
  readonly missingFile?: string;
  /** The servers whose retained WAL is all in this archive too. Absent before 0.4.0. */
  readonly hasWalOf?: readonly string[];
}

export interface SharedStorageReport {
  /** The volume ID of the inspected data directory; null if there is no data. */
  readonly volumeId: string | null;
  /**
   * Whether the file system can share blocks between copies, which makes copying almost instant.
   */
  readonly canClone: boolean;
  readonly bytes: number;
  /** The number of files. Absent if unknown. Older versions omit this field. */
  readonly files?: number;
  /** Why the data cannot be copied; absent if it can. */
  readonly problem?: string;
}

/** The status of the off-site copy, reported by the server that uploads it. */
export interface OffSiteReport {
  /** The number of WAL files and backups awaiting upload; null if not known yet. */
  readonly waiting: number | null;
  /** Time since the oldest WAL awaiting upload was archived; null if all WAL is uploaded. */
  readonly behindMs: number | null;
  /** The number of backups stored off-site. */
  readonly backups: number;
  /** Describes the backup upload that is in progress, if any. */
  readonly progress?: string;
  /**
   * The state of the off-site store. Absent until its contents have been listed. Versions before
   * 0.3.0 omit this field.
   */
  readonly store?: OffSiteStoreReport;
  readonly problem: (ServerProblem & { readonly forMs: number }) | null;
}

export interface ArchiveFailure extends ServerProblem {
  readonly file: string;
  /** Time since the first failed attempt. */
  readonly forMs: number;
}

export type VolumeReport =
  /** The volume contains only pgswarm's lock file. */
  | { readonly kind: 'empty' }
  /** The volume contains a complete data directory created by pgswarm. */
  | { readonly kind: 'tagged'; readonly tag: VolumeTag }
  /** The volume contains files that pgswarm did not create for this server. */
  | { readonly kind: 'foreign'; readonly detail: string }
  /** The volume is unusable because it has the wrong owner, is read-only or returns I/O errors. */
  | { readonly kind: 'unusable'; readonly detail: string };

/**
 * The contents of `pgswarm.json`, which identifies a data volume. The file is written before the
 * new data directory is renamed into place.
 */
export interface VolumeTag {
  readonly cluster: string;
  readonly server: string;
  readonly systemIdentifier: string;
  readonly volumeId: string;
}

/** The output of `pg_controldata` for a stopped server. */
export interface ControlData {
  readonly systemIdentifier: string;
  readonly timeline: number;
  /** The database cluster state, such as `shut down`, `in production` or `in archive recovery`. */
  readonly clusterState: string;
  /**
   * The REDO LSN of the latest checkpoint. After a clean shutdown of a primary, this is the LSN of
   * the shutdown checkpoint itself.
   */
  readonly checkpointLsn: Lsn;
  /** The highest LSN known to be in this data directory's WAL. */
  readonly endLsn: Lsn;
}

export type PostgresReport =
  | {
      readonly state: 'stopped';
      /** The output of `pg_controldata`, or null if there is no data directory. */
      readonly control: ControlData | null;
      /** Whether `standby.signal` exists, so that PostgreSQL would start as a standby. */
      readonly standbySignal: boolean;
    }
  /**
   * `unknown` means that PostgreSQL is running but not responding. If `hasExited` is set, it means
   * instead that all processes have exited but the control data could not be read.
   */
  | { readonly state: 'stopping' | 'unknown'; readonly hasExited?: true }
  | {
      readonly state: 'starting';
      /**
       * Bytes of WAL that crash recovery must replay; null if there was no crash or the amount is
       * unknown.
       */
      readonly recoveryBytes: number | null;
    }
  | PrimaryReport
  | StandbyReport;

export interface PrimaryReport {
  readonly state: 'primary';
  readonly systemIdentifier: string;
  readonly timeline: number;
  /** `pg_current_wal_flush_lsn()`. */
  readonly lsn: Lsn;
  readonly standbys: readonly StreamingStandby[];
  /**
   * The value of `synchronous_standby_names`; null during the first second after PostgreSQL starts
   * or reloads its configuration.
   */
  readonly syncNames: string | null;
  /**
   * Whether all PostgreSQL processes are known to have applied `syncNames`. This cannot be
   * confirmed while the checkpointer is busy.
   */
  readonly isSyncInForce: boolean;
  /** Whether the declared database and its owner exist; absent if not checked. */
  readonly isProvided?: boolean;
  readonly pendingRestart: readonly string[];
  /** Free space on the data volume; absent if it could not be measured. */
  readonly freeBytes?: number;
  /** Client connection counts. Older versions omit this field. */
  readonly connections?: ClientConnectionCounts;
  /** The PostgreSQL version, such as `17.6`. Older pgswarm versions omit this field. */
  readonly version?: string;
}

/**
 * The current and maximum number of client connections. `allowed` excludes the connection slots
 * that are reserved for superusers.
 */
export interface ClientConnectionCounts {
  readonly used: number;
  readonly allowed: number;
}

/** A row of `pg_stat_replication`, identified by the standby's server name. */
export interface StreamingStandby {
  readonly server: string;
  readonly state: 'startup' | 'catchup' | 'streaming' | 'backup' | 'stopping';
  readonly sentLsn: Lsn | null;
  readonly flushedLsn: Lsn | null;
  readonly replayedLsn: Lsn | null;
  /** The standby's write LSN. Older pgswarm versions omit this field and the ones below. */
  readonly writtenLsn?: Lsn | null;
  /** The standby's write, flush and replay lag; null if not measured recently. */
  readonly writeDelayMs?: number | null;
  readonly flushDelayMs?: number | null;
  readonly replayDelayMs?: number | null;
  readonly syncState?: 'async' | 'potential' | 'sync' | 'quorum';
}

export interface StandbyReport {
  readonly state: 'standby';
  /** The standby accepts no connections (`hot_standby = off`), so its state is read from files. */
  readonly isWarm?: true;
  readonly systemIdentifier: string;
  readonly timeline: number;
  /**
   * The highest LSN that the standby has received. After startup, it is null until the standby has
   * read all of its local WAL. Earlier pgswarm versions report the replay LSN during that time.
   */
  readonly receivedLsn: Lsn | null;
  readonly replayedLsn: Lsn;
  /** The highest end-of-WAL LSN that the upstream has announced since PostgreSQL started. */
  readonly upstreamLsn: Lsn | null;
  /** Why replay is blocked and how to resume it; absent if it is not known to be blocked. */
  readonly heldBy?: string;
  /** From `pg_stat_wal_receiver`; null if no WAL receiver is running. */
  readonly receiver: { readonly status: string; readonly host: string } | null;
  /**
   * The cascading standbys that stream from this server, if any. Older versions omit this field.
   */
  readonly standbys?: readonly StreamingStandby[];
  readonly pendingRestart: readonly string[];
  /** Free space on the data volume; absent if it could not be measured. */
  readonly freeBytes?: number;
  /** Client connection counts. Older versions omit this field. */
  readonly connections?: ClientConnectionCounts;
  /** The PostgreSQL version, such as `17.6`. Older pgswarm versions omit this field. */
  readonly version?: string;
}

export interface ServerProblem {
  /** A stable condition reason, such as `PortInUse`, `DataVolumeFull` or `CloneFailed`. */
  readonly reason: string;
  /** States the operation, the affected object, the cause of the failure and the remedy. */
  readonly message: string;
}

/** WAL that a former primary wrote after the point at which the new timeline forked. */
export interface WalDivergence {
  /** The last term in which this server was the primary, according to its own records. */
  readonly term: number;
  readonly timeline: number;
  readonly fromLsn: Lsn;
  readonly toLsn: Lsn;
  readonly bytes: number;
  /** The number of committed transactions in the diverged WAL. */
  readonly transactions: number;
  /** Set if part of that WAL was no longer on the server, so `transactions` is a lower bound. */
  readonly isIncomplete?: true;
  /** The times of the first and last commit (ISO 8601); null if there are no commits. */
  readonly firstCommitAt: string | null;
  readonly lastCommitAt: string | null;
  /** The directory in the data volume where the diverged WAL is preserved. */
  readonly keptIn: string;
}

/** The WAL that an archive volume holds for one database cluster. */
export interface ArchivedWalInventory {
  readonly systemIdentifier: string;
  /** The ranges of archived WAL segments, excluding partial segments. */
  readonly ranges: readonly SegmentRange[];
  /** The archived timeline histories, keyed by timeline. */
  readonly histories: Readonly<Record<number, readonly TimelineHistoryEntry[]>>;
}

// ── leader → instance ────────────────────────────────────────────────────────────────────────

export interface Assignment {
  readonly cluster: string;
  readonly server: string;
  /**
   * A counter that increases with each change of operator leader. An instance ignores an assignment
   * whose epoch or term is lower than that of the last assignment it accepted.
   */
  readonly leaderEpoch: number;
  readonly term: number;
  /**
   * The state record's recent terms and revision number. An instance ignores the assignment if the
   * metadata on its volume shows that the record is outdated.
   */
  readonly lineage?: RecordTermHistory;
  /** The primary's timeline, if known. A standby must not follow any later timeline. */
  readonly primaryTimeline?: number;
  /**
   * Set if the reclone was requested by `pgswarm resolve`. In that case, the server must also move
   * its existing archive aside.
   */
  readonly isDataDiscarded?: true;
  readonly task: AssignedTask;
  readonly settings: InstanceSettings;
  /** The spec generation from which the settings were derived. Older operators omit this field. */
  readonly generation?: number;
  /** The cluster's lease duration. An instance refuses promotion for this long after startup. */
  readonly ttlMs: number;
  /**
   * The ID of the current failover roll call. The instance must recheck its state and include this
   * ID in its report. It must not extend the primary's lease while this field is set.
   */
  readonly rollCall: string | null;
  /**
   * The standby must stop receiving WAL from any source before it answers the roll call, and stay
   * disconnected while this flag is set. Its reported LSN is then final, and it acknowledges no
   * commits even if the old primary is still running. Earlier versions ignore the flag.
   */
  readonly leaveUpstream?: true;
  /** The host names and addresses that clients use to connect to this server; absent if unknown. */
  readonly names?: readonly string[];
  /** The other servers in the spec. Servers fill gaps in their archives from one another. */
  readonly others: readonly string[];
  /** A backup to take. It is taken only once, even if several assignments include it. */
  readonly backup: BackupInstruction | null;
  /**
   * A restore drill or restore preview to run once. A preview's restored data is kept for as long
   * as the assignment includes the preview.
   */
  readonly rehearsal: ScratchRestoreInstruction | null;
  /**
   * A planned restore. The server should check whether its archive can reach the recovery target.
   */
  readonly prospect: InPlaceRestoreRequest | null;
  /** A dump to load. It is loaded only once, even if several assignments include it. */
  readonly load?: DumpLoadInstruction | null;
  /** The IDs of the loads of files that are running, if there are any. */
  readonly fileLoads?: readonly string[];
  /** What the primary should do with an import's source; absent once the import has ended. */
  readonly import?: ImportOrder;
  /** Like `LogicalReplicationSettings.isSynchronous`, for the subscriptions of an import. */
  readonly isImportSynchronous?: true;
  /** Background work that follows a major upgrade; absent if there is none. */
  readonly upgradeFollowUp?: UpgradeFollowUp;
  /** The report interval, which is shorter while a role change is waiting for this instance. */
  readonly reportEveryMs: number;
  /** Set only for the server that uploads its archive to the configured off-site destination. */
  readonly copiesOffSite?: true;
}

export type AssignedTask =
  /** Do not start PostgreSQL, but leave a running primary or standby alone. */
  | { readonly kind: 'wait'; readonly because: string }
  /**
   * Initialize an empty volume with `initdb`, from an archive or by an import, and write its volume tag. Do not
   * start PostgreSQL.
   */
  | {
      readonly kind: 'initialise';
      readonly volumeId: string;
      readonly restore?: BootstrapRestoreConfig;
      readonly import?: ImportSpec;
    }
  /** Clone the upstream into an empty volume and write its volume tag. Do not start PostgreSQL. */
  | { readonly kind: 'clone'; readonly volumeId: string; readonly from: Upstream }
  /** Accept writes, by starting PostgreSQL or promoting a running standby. */
  | {
      readonly kind: 'primary';
      /** Slots that must exist. Other inactive pgswarm slots are dropped. */
      readonly slots: readonly string[];
      /**
       * The subset of `slots` that belongs to cascading standbys; absent if none. These slots are
       * advanced as the standbys progress and do not hold back vacuum.
       */
      readonly idleSlots?: readonly string[];
      /**
       * The ID of a checkpoint request. The instance runs one CHECKPOINT per ID and reports when it
       * has finished.
       */
      readonly checkpointFor: string | null;
      /** Set if PostgreSQL will be stopped after the CHECKPOINT requested by `checkpointFor`. */
      readonly isAboutToStop?: true;
      /** The lease settings, or null if no lease is required (`failover.mode: manual`). */
      readonly contract: LeaseContract | null;
      readonly sync: SyncStandbySet | null;
      /**
       * The ID of a restart request. The instance restarts PostgreSQL once per ID and reports when
       * it has finished.
       */
      readonly restartFor: string | null;
      /**
       * Set only if the old primary has confirmed that it shut down for this switchover and will
       * stay down. The new primary then need not wait for the lease extensions that it granted to
       * expire.
       */
      readonly isHandedOver?: true;
      /**
       * The slots to list in `synchronized_standby_slots`. Null if the spec disables slot
       * synchronization; absent if the operator has not seen any failover slots.
       */
      readonly subscribersAwait?: readonly string[] | null;
      /**
       * The ID of the accepted in-place restore. Its data permanently replaces the original data
       * directory, and any other restore is rolled back.
       */
      readonly accepted?: string;
      /**
       * Set when a user has chosen this server as the primary with `pgswarm resolve`. The server
       * must start a new timeline with an ID greater than this value.
       */
      readonly forkAbove?: number;
      /** A step of a major upgrade to run while PostgreSQL serves clients. */
      readonly upgrade?: MajorUpgradeOrder;
    }
  /** Run as a standby of the upstream. */
  | {
      readonly kind: 'standby';
      readonly upstream: Upstream;
      /**
       * Replication slots to maintain on this standby, so that they already exist if it is
       * promoted.
       */
      readonly slots: readonly string[];
      /**
       * The synchronous replication settings that will take effect as soon as this standby is
       * promoted.
       */
      readonly sync: SyncStandbySet | null;
      /**
       * The value of `synchronized_standby_slots` to use if this standby is promoted. Any non-null
       * value also enables synchronization of the primary's logical slots.
       */
      readonly subscribersAwait?: readonly string[] | null;
      /**
       * Logical slots that remain from when this server was primary and now block slot
       * synchronization; absent if there are none.
       */
      readonly outdatedSlots?: readonly string[];
      readonly restartFor: string | null;
      /**
       * The ID of a reclone request. The instance reclones from its upstream once per ID and
       * reports when it has finished.
       */
      readonly recloneFor?: string;
      /**
       * The LSN at which the new primary took over, sent to the old primary in a switchover. If its
       * own WAL ends at exactly this LSN, the old primary can skip the WAL divergence check.
       */
      readonly endsAt?: Lsn;
      /**
       * Set during a role change until commits are acknowledged again. Enables optimisations that
       * shorten write downtime.
       */
      readonly isRoleChanging?: true;
      /**
       * A standby on an earlier timeline may contain rows that an in-place restore discarded, so
       * the endpoints must not use it. Absent if no restore has been accepted.
       */
      readonly readsFromTimeline?: number;
    }
  /**
   * Restore a backup into a separate directory, replay WAL up to the recovery target, and run
   * PostgreSQL on the result, isolated from clients. Keep the original data directory.
   */
  | { readonly kind: 'restored'; readonly order: InPlaceRestoreRequest }
  /**
   * Keep PostgreSQL stopped because another server owns the data on shared storage. Remove this
   * server's copy of the data directory if it is outdated.
   */
  | { readonly kind: 'idle'; readonly holder: string; readonly isOutdated?: true }
  /**
   * Copy the data directory of server `from` on shared storage, and write a volume tag for the
   * copy. Do not start PostgreSQL.
   */
  | { readonly kind: 'take-over'; readonly from: string; readonly volumeId: string }
  /** Shut down cleanly, stay stopped, and report the end of WAL. */
  | {
      readonly kind: 'stop';
      readonly because: string;
      /**
       * Set if all servers are being kept stopped because the state record or the primary's volume
       * was rolled back.
       */
      readonly isHeld?: true;
      /** Report `walEndLsn`, because an undo of the major upgrade may need this data. */
      readonly measuresWal?: true;
      /** How long to wait for the endpoints' open transactions. If absent, the default applies. */
      readonly drainMs?: number;
      /** A step of a major upgrade to run once PostgreSQL has stopped. */
      readonly upgrade?: MajorUpgradeOrder;
    };

/** The conditions under which a primary may accept writes. */
export interface LeaseContract {
  /** The maximum duration of a lease or lease extension. */
  readonly ttlMs: number;
  /**
   * The sorted names of the servers that may be promoted. The primary asks them to extend its lease
   * if it cannot reach an operator leader.
   */
  readonly peers: readonly string[];
  /**
   * How many peers may be unreachable when the primary asks for a lease extension; absent means 0.
   */
  readonly maySkip?: number;
  /**
   * The stage of lease self-renewal. The primary renews its own lease only in the `active` stage,
   * but the operator assumes that it may do so in any stage. See `failover/self-renewal.ts`.
   */
  readonly selfRenewal?: 'announced' | 'active' | 'revoked';
}

/**
 * A commit is acknowledged once it has been replicated to `number` of the servers in `names`. The
 * names are sorted.
 */
export interface SyncStandbySet {
  readonly number: number;
  readonly names: readonly string[];
}

/** The response to a heartbeat. */
export interface HeartbeatResponse {
  readonly assignment: Assignment;
  /**
   * How long the primary may accept writes, measured from when it sent the heartbeat; null if no
   * lease is granted.
   */
  readonly leaseMs: number | null;
  /**
   * The progress counters that the operator relays between the primary and its standbys, so that
   * they can detect a rollback of the primary's volume. Absent before version 0.3.0.
   */
  readonly marks?: ReplicatedProgressMarkers;
  /** The last reported flush LSN of each server, used to advance slots. */
  readonly positions: Readonly<Record<string, Lsn>>;
  /** How long archiving must stay paused; null if it is not paused. */
  readonly archivePauseMs: number | null;
  /**
   * Information needed for off-site uploads, sent only to the uploading server. Added in version
   * 0.3.0.
   */
  readonly offSite?: UploadContext;
  /** Present if the store has its own retention policy and its contents are known. */
  readonly storedOffSite?: StoredOffSite;
  /** The operator leader's wall-clock time (ISO 8601); absent in earlier versions. */
  readonly now?: string;
  /**
   * When the response was created, on the operator leader's monotonic clock. Used to detect
   * responses that arrive out of order. Absent in earlier versions, which respond only to reports.
   */
  readonly atMs?: number;
}

/** The network location of a server's PostgreSQL. */
export interface ServerLocation {
  readonly server: string;
  /** Docker host name on the cluster's network. */
  readonly host: string;
  /** The address that the server reported. If absent, the client resolves `host`. */
  readonly address?: string;
  /** The server is known to support TLS, so connections to it must use TLS. */
  readonly isEncrypted?: true;
  readonly port: number;
}

/**
 * Connection details for the primary, which a standby uses for WAL divergence checks, rewinding and
 * cloning.
 */
export interface Upstream extends ServerLocation {
  /** The standby to stream from; absent to stream directly from the primary. */
  readonly through?: ServerLocation;
  /** This standby's slot on the server it streams from; null if it replays only archived WAL. */
  readonly slot: string | null;
  readonly systemIdentifier: string;
}

/** The part of the spec from which an instance renders its configuration. */
export interface InstanceSettings {
  /** The PostgreSQL major version of the cluster's data. Older operators omit this field. */
  readonly version?: number;
  readonly parameters: Readonly<Record<string, string>>;
  readonly hba: readonly string[];
  readonly subnet: string;
  readonly database: string;
  readonly owner: string;
  readonly archive: ArchiveSpec;
  /**
   * Disables forced WAL segment switches, because no standby relies on WAL shipping. If absent, a
   * switch is forced after `archive.timeoutMs`.
   */
  readonly leavesSegmentsOpen?: true;
  readonly retention: RetentionSpec;
  /** The delayed-standby settings; absent while the server is primary. */
  readonly late?: DelayedStandbySpec;
  /** Only the superuser may connect, and only from inside the container. */
  readonly isIsolated?: true;
  /** Only pgswarm's own roles may connect, because an import's source may still accept writes. */
  readonly isClosed?: true;
  /**
   * The declared roles and databases, excluding the initial database and its owner; absent if there
   * are none.
   */
  readonly roles?: readonly RoleSpec[];
  readonly databases?: readonly DatabaseSpec[];
  /**
   * The declared publications and subscriptions. Older operators omit this field, in which case
   * none are dropped.
   */
  readonly logical?: LogicalReplicationSettings;
  /**
   * The password rotation state of each role whose password was changed by `pgswarm password`;
   * absent if there are no such roles.
   */
  readonly logins?: LoginRotations;
  /**
   * If set, the server keeps the passwords that are already in the database. It must not apply
   * `logins` while the value is `pending`.
   */
  readonly inheritedPasswords?: 'pending' | 'recorded';
  /**
   * Tells the server to use the new keys during a key rotation. Set once every server has received
   * them.
   */
  readonly usesNextKey?: true;
  /**
   * The fingerprint of the control key to use during a key rotation. It takes precedence over
   * `usesNextKey`, which is ambiguous if a server still has the keys of the previous rotation.
   */
  readonly activeKey?: string;
  /** Set if clients must use TLS. */
  readonly isTlsRequired?: true;
  readonly allowsMd5Passwords?: true;
  /** The endpoint settings. Absent if clients connect directly to the servers. */
  readonly endpoint?: EndpointSettings;
}

export interface LogicalReplicationSettings {
  readonly publications: readonly PublicationSpec[];
  readonly subscriptions: readonly SubscriptionSpec[];
  /**
   * If set, a subscription's commits must reach the synchronous standbys before they are confirmed
   * to the publisher.
   */
  readonly isSynchronous?: true;
}

// ── primary → peer ───────────────────────────────────────────────────────────────────────────

/**
 * Asks a peer to refuse promotion for `forMs`. Sent to every peer by a primary that cannot reach an
 * operator leader.
 */
export interface LeaseExtensionRequest {
  readonly cluster: string;
  /** The requesting primary. */
  readonly from: string;
  readonly to: string;
  readonly term: number;
  readonly forMs: number;
}

export type LeaseExtensionResponse =
  | { readonly promised: true }
  | {
      readonly promised: false;
      readonly because: string;
      /** The peer knows of a later term. Versions before 0.3.0 omit this field. */
      readonly isSuperseded?: true;
    };

/** The response from an operator that is not the leader. */
export interface NotLeaderResponse {
  readonly notLeader: true;
  /** `host:port` of the leader, when known. */
  readonly leader: string | null;
}
