/** What the operator leader tells an instance manager. */
import type { BackupInstruction, DumpLoadInstruction } from '../types/backup';
import type { EndpointSettings } from '../types/endpoint';
import type { ImportOrder, ImportSpec } from '../types/import';
import type { MajorUpgradeOrder, UpgradeFollowUp } from './major-upgrade';
import type { LoginRotations } from '../../postgres/types';
import type { Lsn } from '../../postgres/lsn';
import type { StoredOffSite, UploadContext } from './off-site-report';
import type { Upstream } from '../../postgres/replication-types';
import type {
  BootstrapRestoreConfig,
  InPlaceRestoreRequest,
  ScratchRestoreInstruction,
} from '../types/restore';
import type { RecordTermHistory, ReplicatedProgressMarkers } from '../types/outdated-state';
import type {
  ArchiveSpec,
  DatabaseSpec,
  DelayedStandbySpec,
  PublicationSpec,
  RetentionSpec,
  RoleSpec,
  SubscriptionSpec,
} from '../spec/spec';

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
  /** Set if the cluster was restored or imported, so its data should contain `settings.database`. */
  readonly hasInheritedData?: true;
  /** The spec generation from which the settings were derived. */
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
   * commits even if the old primary is still running.
   */
  readonly leaveUpstream?: true;
  /** The host names and addresses that clients use to connect to this server; absent if unknown. */
  readonly names?: readonly string[];
  /** The other servers in the spec. Servers fill gaps in their archives from one another. */
  readonly others: readonly string[];
  /** A backup to take. It is taken only once, even if several assignments include it. */
  readonly backup: BackupInstruction | null;
  /**
   * A restore drill or preview to run once. A preview's restored data is kept for as long
   * as the assignment includes the preview.
   */
  readonly scratchRestore: ScratchRestoreInstruction | null;
  /**
   * A planned restore. The server should check whether its archive can reach the recovery target.
   */
  readonly plannedRestore: InPlaceRestoreRequest | null;
  /** During a restore: what a server needs to know if its volume has lost its data directory. */
  readonly replacementVolume?: {
    readonly systemIdentifier: string;
    readonly volumeId: string;
    readonly timeline: number;
  };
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
  /** Set if the cluster has no base backup and plans none. No server needs earlier WAL. */
  readonly oldestNeededLsn?: Lsn;
  /** The ID of the latest backup, which the server can then copy without delay. */
  readonly lastBackupId?: string;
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
      /** The lease settings, or null if no lease is required. */
      readonly contract: LeaseContract | null;
      /** Set if there is no lease, and thus no list of peers, but a standby could take over in a switchover. */
      readonly hasSuccessor?: true;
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
       * Set if the server may have been a primary when it stopped. It must replay only its own WAL, and
       * start a new timeline with an ID greater than this value.
       */
      readonly forkAbove?: number;
      /** The highest timeline ID that an earlier primary may have used. A promotion must exceed it. */
      readonly reservedTimeline?: number;
      /** Set if the server has written WAL without pgswarm, under names that the cluster may have used. */
      readonly hasAmbiguousWal?: true;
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
       * it must not serve clients. Absent if no restore has been accepted.
       */
      readonly readsFromTimeline?: number;
    }
  /**
   * Restore a backup into a separate directory, replay WAL up to the recovery target, and run
   * PostgreSQL on the result, isolated from clients. Keep the original data directory.
   */
  | {
      readonly kind: 'restored';
      readonly order: InPlaceRestoreRequest;
      /** As for a primary. It is set if the restore has replaced an unfinished promotion. */
      readonly reservedTimeline?: number;
    }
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
      /** Report `walEndLsn`, because a failover or an undo of the major upgrade may need this data. */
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
  /** In assignments and reports, how often the contract has changed in this term; absent means 0. */
  readonly revision?: number;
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
   * they can detect a rollback of the primary's volume.
   */
  readonly marks?: ReplicatedProgressMarkers;
  /** The last reported flush LSN of each server, used to advance slots. */
  readonly positions: Readonly<Record<string, Lsn>>;
  /** How long archiving must stay paused; null if it is not paused. */
  readonly archivePauseMs: number | null;
  /** Information needed for off-site uploads, sent only to the uploading server. */
  readonly offSite?: UploadContext;
  /** Present if the store has its own retention policy and its contents are known. */
  readonly storedOffSite?: StoredOffSite;
  /** The operator leader's wall-clock time (ISO 8601). */
  readonly now?: string;
  /**
   * When the response was created, on the operator leader's monotonic clock. Used to detect
   * responses that arrive out of order.
   */
  readonly atMs?: number;
}

/** The part of the spec from which an instance renders its configuration. */
export interface InstanceSettings {
  /** The PostgreSQL major version of the cluster's data. */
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
  readonly delayed?: DelayedStandbySpec;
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
   * The declared publications and subscriptions. If this is absent, none are dropped.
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
  /** The fingerprint of the control key to use. Set once every server has received the new keys. */
  readonly activeKey?: string;
  /** Set if clients must use TLS. */
  readonly isTlsRequired?: true;
  /** Set if the store has backups and WAL from before the cluster was restored from it. */
  readonly continuesOffSiteCopy?: true;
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
