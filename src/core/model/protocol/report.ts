/** What an instance manager reports to the operator leader. */
import type { DownloadDamage } from '../types/off-site';
import type { BackupState, BackupSummary, DumpLoadProgress } from '../types/backup';
import type { EndpointStatus } from '../types/endpoint';
import type { ImportReport } from '../types/import';
import type { MajorUpgradeReport } from './major-upgrade';
import type {
  DatabaseWarningsReport,
  LogicalSlotReport,
  LoginRotations,
} from '../../postgres/types';
import type { Lsn } from '../../postgres/lsn';
import type { RestoreFeasibility, RestoreProgress, ScratchRestoreProgress } from '../types/restore';
import type { OverrideNotice, VolumeLedger } from '../types/outdated-state';
import type { WorkerReport } from '../workers';
import type { ArchiveReport, OffSiteReport } from './archive-report';
import type { AssignedTask, LeaseContract } from './assignment';
import type {
  ActivityFinding,
  DeclaredObjectsReport,
  LogicalReplicationReport,
  PostgresInterruption,
  PostgresReport,
  SettingsReport,
  SyncOverride,
  WalDivergence,
  ServerActivity,
} from './postgres-report';
import type { DiskHealth, VolumeSpace } from '../types/storage';
import type { ServerProblem } from './problem';
import { type TaskProgress } from '../types/task';

export interface Report {
  readonly cluster: string;
  readonly server: string;
  /** A random ID, generated each time the instance manager starts. */
  readonly bootId: string;
  /** The instance manager's `PROTOCOL_VERSION`. */
  readonly protocol: number;
  /**
   * Incremented for each report since the instance manager started. Duplicate and out-of-order
   * reports are ignored.
   */
  readonly sequence: number;
  /** Set if the previous report has had no response. The server may be unable to receive anything. */
  readonly isUnanswered?: true;
  /**
   * The assignment that this instance is carrying out; null until it receives one. The task is
   * included because the operator can trust a "stopped" report only if the instance was told to
   * stop. Otherwise, PostgreSQL may already be restarting when the report arrives.
   */
  readonly currentAssignment: {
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
  /** Whether Swarm is stopping the container. A primary requests a switchover before it stops. */
  readonly isLeaving: boolean;
  /** The ID of the last completed restart request. */
  readonly restartedFor: string | null;
  /** The ID of the last completed reclone request; absent if none is known. */
  readonly reclonedFor?: string;
  /**
   * Whether the owner's password differs from the first owner's, although `logins` has no entry for
   * it. Reported only by the primary, and absent until checked.
   */
  readonly isPasswordChanged?: boolean;
  /** The owner that the primary last checked. Servers of 0.5.0 omit it. */
  readonly checkedOwner?: string;
  /**
   * The password rotations found in the database. Reported only by the primary, while
   * `inheritedPasswords` is pending or `logins` is outdated.
   */
  readonly loginsInData?: LoginRotations;
  /**
   * The status of the declared roles and databases, reported only by the primary. Absent if none
   * are declared.
   */
  readonly declared?: DeclaredObjectsReport;
  /**
   * The status of the publications and subscriptions, reported only by the primary. Absent if there
   * are none.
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
  /** Reported until the synchronous standbys have the commits that the override let pass. */
  readonly syncOverride?: SyncOverride;
  /** The value of `VolumeLedger.overrideNotice`, which a server without a ledger also reports. */
  readonly primaryOverrideNotice?: OverrideNotice;
  /**
   * The LSN from which the standby replayed WAL that its upstream never wrote, which makes its
   * reported LSNs unreliable. Absent if no such WAL was detected.
   */
  readonly strayLsn?: Lsn;
  /** Set if the server is stopped and will not start until its upstream answers. */
  readonly needsUpstream?: true;
  /** Why the data directory cannot reach a consistent state on its own. */
  readonly inconsistency?: 'rewind-interrupted' | 'wal-missing';
  /**
   * For a cascading standby, the name of its configured upstream, even if it is not currently
   * streaming. Absent for other servers.
   */
  readonly follows?: string;
  readonly volume: VolumeReport;
  /**
   * The metadata that the volume stores for rollback detection. Absent until the volume has been
   * used with an operator of version 0.3.0 or later.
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
  /** The assigned settings that are not in effect. */
  readonly settings?: SettingsReport;
  /** Progress of a long-running operation, such as `cloning from pg1, 120 of 300 MB`. */
  readonly busy: string | null;
  /** Why the instance cannot carry out its assignment. It keeps retrying with backoff. */
  readonly problem: ServerProblem | null;
  /** The ID of the role change or backup that requested the last completed CHECKPOINT. */
  readonly checkpointedFor: string | null;
  /**
   * Set while a requested checkpoint or a shutdown checkpoint that has already taken more than a
   * second is making progress.
   */
  readonly isCheckpointing?: true;
  /** Set while a requested checkpoint has made no progress for 30 s. */
  readonly isCheckpointStalled?: true;
  /** The server's address on the cluster network; absent while unknown. */
  readonly address?: string;
  /** Set if PostgreSQL accepts TLS connections. Absent in images without OpenSSL. */
  readonly isEncrypted?: true;
  /** Set if pooling endpoints can verify the server's certificate. */
  readonly isVerifiable?: true;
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
  /** The enabled background workers. Absent only in the predictions of `reconcile/plan/model.ts`. */
  readonly workers?: readonly WorkerReport[];
  /** The endpoints that are in contact with this server. Absent if the spec has no endpoint. */
  readonly endpoints?: readonly EndpointStatus[];
  /** Disk space on the data volume, reported even if PostgreSQL is stopped; null until measured. */
  readonly dataVolume: VolumeSpace | null;
  /** Disk space in Docker's root directory. Absent if the data is on that disk. */
  readonly dockerDisk?: VolumeSpace;
  /**
   * Set if `archive.remote.volume` lacks its marker file, and so may be stored on this server's node.
   * A 0.5.0 server sets it according to its mount table.
   */
  readonly isOffSiteVolumeLocal?: true;
  /** The health of the data disk. Absent if unknown. */
  readonly dataDisk?: DiskHealth;
  /** The status of off-site uploads. Reported only by the server that performs them. */
  readonly remote?: OffSiteReport;
  readonly offSiteDamage?: DownloadDamage;
  /** The WAL archiving status. Null until there is something to archive. */
  readonly archive: ArchiveReport | null;
  /** The progress of the current or most recent backup. */
  readonly backup: TaskProgress<BackupState> | null;
  /** The progress of the most recent dump load, if any. */
  readonly load?: DumpLoadProgress | null;
  /** The progress of an import. Reported by the server that copies it, and then by the primary. */
  readonly import?: ImportReport;
  /** Set until the server has applied the settings that admit clients after an import. */
  readonly isClosedToClients?: true;
  /** The first 100 databases that do not allow connections, as in the source of a cutover. */
  readonly closedDatabases?: readonly string[];
  /** Why the server may keep more than the retention policy requires. */
  readonly postponedDeletions?: readonly string[];
  /** The major versions and the progress of an upgrade. */
  readonly majorUpgrade?: MajorUpgradeReport;
  /** The backups in the archive volume, oldest first. */
  readonly backups: readonly BackupSummary[];
  /** The state of the current or most recent restore drill or preview. */
  readonly scratchRestore: ScratchRestoreProgress | null;
  /**
   * Whether the most recently requested recovery target can be reached from this server's archive.
   */
  readonly restoreFeasibility: RestoreFeasibility | null;
  /** What the server is doing to prepare a restore. */
  readonly restoreCheckProgress?: string;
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
   */
  readonly contents?: DatabaseWarningsReport;
  /**
   * The server's logical replication slots. Absent if there are none or they have not been checked
   * yet.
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
   * started.
   */
  readonly interruptions?: readonly PostgresInterruption[];
  /** Problems in PostgreSQL's statistics and catalogs. Absent until they have been read. */
  readonly findings?: readonly ActivityFinding[];
  /** The defaults of `synchronous_commit` for roles and databases, if any. */
  readonly commitDefaults?: readonly string[];
  /** The latest sample of the sessions, without query text. */
  readonly activity?: ServerActivity;
  /** Set while the postmaster does not answer new connections. */
  readonly areConnectionsHanging?: true;
}

export interface SharedStorageReport {
  /** The volume ID of the inspected data directory; null if there is no data. */
  readonly volumeId: string | null;
  /**
   * Whether the file system can share blocks between copies, which makes copying almost instant.
   */
  readonly canClone: boolean;
  readonly bytes: number;
  /** The number of files. Absent if unknown. */
  readonly files?: number;
  /** Why the data cannot be copied; absent if it can. */
  readonly problem?: string;
}

export type VolumeReport =
  /** The volume contains only pgswarm's lock file. */
  | { readonly kind: 'empty' }
  /** The volume contains a complete data directory created by pgswarm. */
  | { readonly kind: 'tagged'; readonly tag: VolumeTag }
  /** The volume contains files that pgswarm did not create for this server, or only its own tag. */
  | { readonly kind: 'foreign'; readonly detail: string; readonly isDataMissing?: true }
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
