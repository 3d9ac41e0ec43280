/**
 * What an instance manager and the leader say to each other. An instance reports what it is; the
 * answer says what it shall be. Both are whole pictures, never changes: any of them may be lost,
 * repeated or late, and the next one puts it right.
 */
import type { Contents } from './postgres/contents';
import type { SegmentRange } from './archive/inventory';
import type { WindowReport } from './archive/window-report';
import type { BackupOrder } from './backup/backup';
import type { LoadOrder, LoadWork } from './backup/load';
import type { EndpointSettings } from './endpoint/route';
import type { BackupSummary, BackupWork } from './backup/task';
import type { VolumeSpace } from './disk-space';
import type { LogicalSlotReport } from './postgres/logical-slots';
import type { Logins } from './postgres/logins';
import type { Lsn } from './postgres/lsn';
import type { StoreReport, UploadContext } from './remote/report';
import type { RestoreOrder } from './restore/bootstrap';
import type { TrialOrder, TrialWork } from './restore/trial';
import type {
  ArchiveSpec,
  DatabaseSpec,
  LateSpec,
  PublicationSpec,
  RetentionSpec,
  RoleSpec,
  SubscriptionSpec,
} from './spec/spec';
import type { RestoreProgress, RestoreProspect, RestoreWish } from './restore/task';
import type { TimelineLeft } from './replication/timelines';
import { type WorkerReport } from './workers';

/**
 * What an instance manager can be asked for, +1 with every task or order that earlier ones do not know: 2 is
 * `leaveUpstream`, 3 is `recloneFor`, 4 is `settings.endpoint`, 5 is `isHandedOver`,
 * 6 is `usesNextKey` and `endsAt`, 7 is `copiesOffSite`, 8 is `maySkip`, 9 is `through` and `idleSlots`, 10 is
 * `subscribersAwait` and `outdatedSlots`, 11 is `settings.logical`, 12 is `isRemote`, 13 is `idle` and `take-over`. An operator asks nobody for more
 * than he understands.
 */
export const PROTOCOL = 13;
/** The first that clones a standby again whose data is there. */
export const PROTOCOL_OF_RECLONE = 3;
/** Copies off site. */
export const PROTOCOL_OF_OFF_SITE = 7;
/** The first that leaves a restored copy when the cluster is new, and so nobody can accept it. */
export const PROTOCOL_OF_GOING_BACK = 3;

/** The first that tells endpoints where it is primary, and lets them look up passwords. */
export const PROTOCOL_OF_ENDPOINTS = 4;
/** The first that takes over from a primary that has stopped for it, whatever it has promised. */
export const PROTOCOL_OF_HANDOVER = 5;
/** The first that has two sets of keys while they are being changed. */
export const PROTOCOL_OF_KEYS = 6;
/** The first that can follow its successor while that one is being promoted. */
export const PROTOCOL_OF_FOLLOWING = 6;
/** The first one whose primaries make the roles and databases of the spec. */
export const PROTOCOL_OF_DATABASES = 4;
/** The first whose primaries go on without the promise of every peer. */
export const PROTOCOL_OF_SKIPPING = 8;
/** The first that streams from another standby. */
export const PROTOCOL_OF_CASCADING = 9;
/** The first that looks after logical replication slots. */
export const PROTOCOL_OF_SLOTS = 10;
/** The first one whose primaries make publications and subscriptions. */
export const PROTOCOL_OF_LOGICAL = 11;
/** The first that tries a restore from the copy off site. */
export const PROTOCOL_OF_REMOTE_TRIALS = 12;

/** Time between two heartbeats when nothing happens. */
export const HEARTBEAT_MS = 1000;
/** A report older than this is not a fact any more: its server is `unknown`. */
export const REPORT_AGE_MAX_MS = 3500;
/** An instance waits this long for an answer before it asks the other operators, too. */
export const HEARTBEAT_TIMEOUT_MS = 1500;
/** So long an answer may still come: what is left of its lease is as good as that of a new one. */
export const HEARTBEAT_LATE_MS = 3500;
/** A watch is answered after this long even when nothing changed. */
export const WATCH_TIMEOUT_MS = 20_000;

// ── instance → leader ────────────────────────────────────────────────────────────────────────

export interface Report {
  readonly cluster: string;
  readonly server: string;
  /** Random, one per start of the instance manager. */
  readonly bootId: string;
  /** The `PROTOCOL` of its program; absent: 1. */
  readonly protocol?: number;
  /** +1 per report of a boot; a report that is not newer is ignored. */
  readonly sequence: number;
  /**
   * The assignment that this instance is acting on; null until the first one. With the task, since
   * "stopped" is a fact to build on only from an instance that has been told to stop: one that was
   * not may be starting PostgreSQL again while its report is on the way.
   */
  readonly obeys: {
    readonly leaderEpoch: number;
    readonly term: number;
    readonly task: Task['kind'];
    /** What a primary lives under, as it has understood it. */
    readonly contract: Contract | null;
    /** The positions and the state in this report were looked at after this was asked for. */
    readonly rollCall: string | null;
  } | null;
  /** Swarm's task of this container; null outside of Swarm. */
  readonly taskId: string | null;
  /** It will not be promoted for this long: promised to the primary, or it has only just started. */
  readonly promiseLeftMs: number | null;
  /** Told by Swarm to end: it wants to hand the role of primary over before it stops. */
  readonly isLeaving: boolean;
  /** The last restart of PostgreSQL that was asked for and is done. */
  readonly restartedFor: string | null;
  /** The request for which its data was last cloned again; absent: none is known. */
  readonly reclonedFor?: string;
  /** Of a primary: a person has given the owner another password; absent: it has not looked yet. */
  readonly isPasswordChanged?: boolean;
  /** Of a primary: the roles and databases of the spec; absent: there are none, or it cannot make them. */
  readonly declared?: DeclaredReport;
  /** Of a primary: its publications and subscriptions; absent: there are none, or it cannot make them. */
  readonly logical?: LogicalReport;
  /** What this server's WAL held that the new primary's has not, measured when it rejoined. */
  readonly divergence: Divergence | null;
  /** It was primary in this term, and has verified that the new primary has all of its commits. */
  readonly losslessTerm?: number;
  /**
   * From here on it has replayed WAL that its upstream never wrote, whatever its position says. Absent:
   * nothing is known of it.
   */
  readonly strayLsn?: Lsn;
  /** The standby from which it takes its WAL, if anything comes; absent: the primary, or nobody. */
  readonly follows?: string;
  readonly volume: VolumeReport;
  readonly postgres: PostgresReport;
  /** What it does not do of the settings that it was given; absent: an earlier version. */
  readonly settings?: SettingsReport;
  /** Long work under way, in words with a figure: `cloning from pg1, 120 of 300 MB`. */
  readonly busy: string | null;
  /** What keeps the instance from doing what it was told; it goes on trying, ever less often. */
  readonly problem: Problem | null;
  /** The last change for which a CHECKPOINT has been completed. */
  readonly checkpointedFor: string | null;
  /** Its own on the cluster's network; absent while it is not known. */
  readonly address?: string;
  /** Whoever asks its PostgreSQL for TLS gets it; absent: an earlier version, or an image without OpenSSL. */
  readonly isEncrypted?: true;
  /** Why the certificate of the spec is not used; absent: it is, or there is none. */
  readonly certificateProblem?: string;
  /** When the certificate of `tls.secret` expires (ISO 8601); absent if none is in use. */
  readonly certificateExpiresAt?: string;
  /** The enabled background workers; absent in reports of versions before 0.3.0. */
  readonly workers?: readonly WorkerReport[];
  /** Room in the data volume, running or not; null until it was seen. */
  readonly dataVolume: VolumeSpace | null;
  /** Absent: it does not copy off site. */
  readonly remote?: RemoteReport;
  /** null while there is no archive: nothing to archive yet. */
  readonly archive: ArchiveReport | null;
  /** The order that it has, or had last. */
  readonly backup: BackupWork | null;
  /** The dump that it was told to load last; absent: none, or a version that cannot. */
  readonly load?: LoadWork | null;
  /** What its archive volume holds, oldest first. */
  readonly backups: readonly BackupSummary[];
  /** The restore on a copy that it was told to make, or was told last. */
  readonly rehearsal: TrialWork | null;
  /** What it has found out about the point that it was asked for, or was asked for last. */
  readonly prospect: RestoreProspect | null;
  /** A restored copy is in the place of its data, and the data from before beside it. */
  readonly restored: RestoreProgress | null;
  /** What it sees of the data that is in another server's folder; absent: it has not looked, or need not. */
  readonly shared?: SharedReport;
  /** Absent: its databases were not looked into yet, or by no version that does. */
  readonly contents?: Contents;
  /** Absent: it has none, nobody has looked yet, or an earlier version. */
  readonly logicalSlots?: readonly LogicalSlotReport[];
  /** Slots of standbys for which its subscribers wait, or will; absent: they wait for nobody. */
  readonly subscribersAwait?: readonly string[];
  /** Its newest, oldest first; absent: there was none since this boot, or an earlier version. */
  readonly interruptions?: readonly Interruption[];
}

/** PostgreSQL has ended, or has ended every session, and nobody had asked for it. */
export interface Interruption {
  /** Used for no other one. */
  readonly id: string;
  readonly reason: InterruptionReason;
  /** What follows `PostgreSQL on pg1`: `was stopped: …`. */
  readonly message: string;
}

export type InterruptionReason =
  /** Neither a leader nor enough peers had confirmed the lease in time. */
  | 'LeaseEnded'
  /** The process was gone that would have ended PostgreSQL with its lease. */
  | 'GuardGone'
  /** The instance manager hung at the end of the lease. */
  | 'ManagerHung'
  /** The postmaster ended by itself. */
  | 'Crashed'
  /** One of its processes crashed, and PostgreSQL ended all sessions for that. */
  | 'SessionsEnded'
  /** Its container or its machine ended without a shutdown. */
  | 'NotShutDown';

export interface DeclaredReport {
  /** They were made, or refused, as the spec has them now. */
  readonly isDone: boolean;
  /** What does not work, in PostgreSQL's words; null: all is as declared. */
  readonly problem: string | null;
  /** Roles to which a person has given another password. */
  readonly passwordsChanged: readonly string[];
  /** The logins that were made, as JSON; absent: none. */
  readonly loginsDone?: string;
}

export interface LogicalReport {
  /** They were made, or refused, as the spec has them now. */
  readonly isDone: boolean;
  /** Of a publication, or of what the spec has no more; null: there is none. */
  readonly problem: string | null;
  /** Published tables that lack a replica identity: their number, and the first few names. */
  readonly withoutIdentity?: { readonly count: number; readonly names: readonly string[] };
  /** In the spec's order. */
  readonly subscriptions: readonly {
    readonly name: string;
    readonly database: string;
    /** Absent: it is not made yet, or an earlier version. */
    readonly oid?: number;
    readonly tables: number;
    /** So many of them have every row from before. */
    readonly copied: number;
    /** By the copies that are under way. */
    readonly copiedBytes: number;
    /** WAL of the publisher that has not arrived; null: not known. */
    readonly lagBytes: number | null;
    /** Changes that could not be applied, and copies that failed; each is tried again. */
    readonly errors: number;
    /** Why changes do not arrive; null: they do. */
    readonly problem: string | null;
  }[];
}

export interface SettingsReport {
  /** Limits of a standby that it takes over with the next restart, once its primary has them so low. */
  readonly heldBack: readonly string[];
  /** PostgreSQL did not start with them, and runs with those from before. */
  readonly refused: Problem | null;
  /** The spec whose settings it has been told; null: it is about to be. Absent: nobody knows. */
  readonly generation?: number | null;
}

/** How the archiving of this server's WAL goes on. */
export interface ArchiveReport {
  /** The WAL file that was archived last, and when (ISO 8601). */
  readonly last: {
    readonly file: string;
    readonly at: string;
    /** Where the WAL in it ends; absent when it is no whole segment. */
    readonly endLsn?: Lsn;
  } | null;
  readonly failure: ArchiveFailure | null;
  /** Files that PostgreSQL has handed over and that are not archived yet. */
  readonly waiting: number;
  /** Archiving was paused by a person, for so long still. */
  readonly pausedLeftMs: number | null;
  /** Room in the archive volume; null when it could not be seen. */
  readonly room: VolumeSpace | null;
  /** null until it was looked for. */
  readonly window: WindowReport | null;
  /** For how long the server has had WAL that is not in it; 0: it has everything. Absent: an earlier version. */
  readonly behindMs?: number;
}

export interface SharedReport {
  /** Of the data; null: there is none. */
  readonly volumeId: string | null;
  /** A copy shares its blocks, and so takes no time. */
  readonly canClone: boolean;
  readonly bytes: number;
  /** Why it could not be copied; absent: it could. */
  readonly problem?: string;
}

/** How the copy off site goes on, by the server that makes it. */
export interface RemoteReport {
  /** WAL files and backups that are not there yet; null: not known yet. */
  readonly waiting: number | null;
  /** Since the oldest WAL of them was archived; null: all of it is there. */
  readonly behindMs: number | null;
  /** Backups that are there. */
  readonly backups: number;
  /** Absent until the store has been listed, and in reports of versions before 0.3.0. */
  readonly store?: StoreReport;
  readonly problem: (Problem & { readonly forMs: number }) | null;
}

export interface ArchiveFailure extends Problem {
  readonly file: string;
  /** Since the first attempt that failed. */
  readonly forMs: number;
}

export type VolumeReport =
  /** Nothing but our own lock in it. */
  | { readonly kind: 'empty' }
  /** Ours, complete. */
  | { readonly kind: 'tagged'; readonly tag: VolumeTag }
  /** Something is in it that pgswarm has not put there for this server. */
  | { readonly kind: 'foreign'; readonly detail: string }
  /** Wrong owner, read-only, or another I/O error. */
  | { readonly kind: 'unusable'; readonly detail: string };

/** `pgswarm.json` in the data volume, written before the data directory gets its final name. */
export interface VolumeTag {
  readonly cluster: string;
  readonly server: string;
  readonly systemIdentifier: string;
  readonly volumeId: string;
}

/** What `pg_controldata` says of a data directory that is not running. */
export interface ControlData {
  readonly systemIdentifier: string;
  readonly timeline: number;
  /** `shut down`, `shut down in recovery`, `in production`, `in archive recovery`, … */
  readonly clusterState: string;
  /** REDO position of the latest checkpoint; after a clean stop of a primary the shutdown checkpoint's own. */
  readonly checkpointLsn: Lsn;
  /** Furthest position known to be in this directory's WAL. */
  readonly endLsn: Lsn;
}

export type PostgresReport =
  | {
      readonly state: 'stopped';
      /** null when there is no data directory. */
      readonly control: ControlData | null;
      /** Whether it would start as a standby: `standby.signal` is there. */
      readonly standbySignal: boolean;
    }
  /** `unknown`: it runs, but does not answer. */
  | { readonly state: 'stopping' | 'unknown' }
  | {
      readonly state: 'starting';
      /** WAL that a crash recovery has to replay first; null when it is no crash, or not known. */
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
  /** `synchronous_standby_names`; null for a second after a start or a reload. */
  readonly syncNames: string | null;
  /** Surely all of PostgreSQL has them in force; while a checkpoint is busy that is not known. */
  readonly isSyncInForce: boolean;
  /** The declared database and its owner are there; absent: nobody has looked. */
  readonly isProvided?: boolean;
  readonly pendingRestart: readonly string[];
  /** Room in the data volume; absent when it could not be seen. */
  readonly freeBytes?: number;
  /** Absent: an earlier version. */
  readonly connections?: Connections;
}

/** Of clients; superusers get in beyond `allowed`. */
export interface Connections {
  readonly used: number;
  readonly allowed: number;
}

/** A row of `pg_stat_replication`, by the standby's server name. */
export interface StreamingStandby {
  readonly server: string;
  readonly state: 'startup' | 'catchup' | 'streaming' | 'backup' | 'stopping';
  readonly sentLsn: Lsn | null;
  readonly flushedLsn: Lsn | null;
  readonly replayedLsn: Lsn | null;
  /** This and the following are absent: an earlier version. */
  readonly writtenLsn?: Lsn | null;
  /** How long recent WAL took until the standby had written, flushed and replayed it; null: not measured lately. */
  readonly writeDelayMs?: number | null;
  readonly flushDelayMs?: number | null;
  readonly replayDelayMs?: number | null;
  readonly syncState?: 'async' | 'potential' | 'sync' | 'quorum';
}

export interface StandbyReport {
  readonly state: 'standby';
  /** It accepts no connections (`hot_standby = off`): what is known is from its files. */
  readonly isWarm?: true;
  readonly systemIdentifier: string;
  readonly timeline: number;
  /**
   * null while it has not read all of its own WAL since it was started: nobody knows yet how far it is.
   * An earlier version says then how far it has replayed.
   */
  readonly receivedLsn: Lsn | null;
  readonly replayedLsn: Lsn;
  /** The furthest end of the upstream's WAL that it has heard of since PostgreSQL was started. */
  readonly upstreamLsn: Lsn | null;
  /** Why its replay stands still, and what ends that; absent: it does not, or nobody can tell. */
  readonly heldBy?: string;
  /** From `pg_stat_wal_receiver`; null when it does not run. */
  readonly receiver: { readonly status: string; readonly host: string } | null;
  /** Who streams from it; absent: nobody, or an earlier version. */
  readonly standbys?: readonly StreamingStandby[];
  readonly pendingRestart: readonly string[];
  /** Room in the data volume; absent when it could not be seen. */
  readonly freeBytes?: number;
  /** Absent: an earlier version. */
  readonly connections?: Connections;
}

export interface Problem {
  /** Stable word for conditions: `PortInUse`, `DataVolumeFull`, `CloneFailed`, `StartFailed`, … */
  readonly reason: string;
  /** What was attempted, on what, why it failed, what to do. */
  readonly message: string;
}

/** WAL of an old primary beyond the point where the new timeline begins. */
export interface Divergence {
  /** The term in which the server was primary, as far as it knew. */
  readonly term: number;
  readonly timeline: number;
  readonly fromLsn: Lsn;
  readonly toLsn: Lsn;
  readonly bytes: number;
  /** Committed transactions in it. */
  readonly transactions: number;
  /** ISO 8601, of the first and the last commit; null without one. */
  readonly firstCommitAt: string | null;
  readonly lastCommitAt: string | null;
  /** Folder in the data volume into which the WAL was put aside. */
  readonly keptIn: string;
}

/** What an archive volume has of one database's WAL. */
export interface ArchiveHoldings {
  readonly systemIdentifier: string;
  /** Whole segments. */
  readonly ranges: readonly SegmentRange[];
  /** The history of every timeline of which the archive has one. */
  readonly histories: Readonly<Record<number, readonly TimelineLeft[]>>;
}

// ── leader → instance ────────────────────────────────────────────────────────────────────────

export interface Assignment {
  readonly cluster: string;
  readonly server: string;
  /** An instance ignores an assignment with an older epoch or term than the last it has obeyed. */
  readonly leaderEpoch: number;
  readonly term: number;
  readonly task: Task;
  readonly settings: InstanceSettings;
  /** Of the spec that the settings are from; absent: an operator that does not say it. */
  readonly generation?: number;
  /** Length of the leases in this cluster; an instance that has just started waits as long. */
  readonly ttlMs: number;
  /**
   * Look anew and report it with this id. Until it is taken back the instance gives no promise to
   * the primary: whoever counts the votes must be sure that no one changes his mind.
   */
  readonly rollCall: string | null;
  /**
   * A standby takes WAL from nobody, from before it answers the roll call until this is taken back: so
   * what it says is final, and the old primary has nothing confirmed by it, whatever runs there.
   * Absent: it goes on as it is; so do earlier versions.
   */
  readonly leaveUpstream?: true;
  /** Host names and addresses under which clients connect to it; absent: nobody says. */
  readonly names?: readonly string[];
  /** Every other server of the spec: their archives and this one's complete each other. */
  readonly others: readonly string[];
  /** A backup to be taken, once. */
  readonly backup: BackupOrder | null;
  /** A restore on a copy to be made, once; a preview is kept as long as it is wanted. */
  readonly rehearsal: TrialOrder | null;
  /** A point in time: whether this server's archive leads there. */
  readonly prospect: RestoreWish | null;
  /** A dump to be loaded, once. */
  readonly load?: LoadOrder | null;
  /** Time between reports: shorter while a change of role waits for this instance. */
  readonly reportEveryMs: number;
  /** It copies its archive off site, to where its settings say; absent: another server does, or nobody. */
  readonly copiesOffSite?: true;
}

export type Task =
  /** Start nothing, stop nothing that runs as a standby; a primary that runs is left alone. */
  | { readonly kind: 'wait'; readonly because: string }
  /** Fill an empty volume, tag it with this id, do not start: by `initdb`, or from an archive. */
  | { readonly kind: 'initialise'; readonly volumeId: string; readonly restore?: RestoreOrder }
  /** Clone into an empty volume, tag it with this id, do not start. */
  | { readonly kind: 'clone'; readonly volumeId: string; readonly from: Upstream }
  /** Run and accept writes: start, or promote what runs as a standby. */
  | {
      readonly kind: 'primary';
      /** Slots that must exist; other slots of ours that are inactive are dropped. */
      readonly slots: readonly string[];
      /**
       * Those of them whose standbys follow another one: they are moved on as those standbys get on, and keep
       * no rows. Absent: none.
       */
      readonly idleSlots?: readonly string[];
      /** Do a CHECKPOINT for this change, once, and report it. */
      readonly checkpointFor: string | null;
      /** PostgreSQL is stopped after that CHECKPOINT; absent: it goes on. */
      readonly isAboutToStop?: true;
      /** null: no lease is needed (`failover.mode: manual`). */
      readonly contract: Contract | null;
      readonly sync: SyncSet | null;
      /** Restart PostgreSQL for this request, once, and report it. */
      readonly restartFor: string | null;
      /**
       * The old primary has stopped for this one, and stays so: what was promised to it holds nobody up.
       * Absent also where that is not certain.
       */
      readonly isHandedOver?: true;
      /**
       * Slots of standbys that must have a change before logical subscribers get it; null: the spec wants no copies
       * of logical slots. Absent: the leader knows of none.
       */
      readonly subscribersAwait?: readonly string[] | null;
      /**
       * The restore that was accepted: its copy is the data now. Any other gives way to the data
       * from before.
       */
      readonly accepted?: string;
    }
  /** Run as a standby of the upstream. */
  | {
      readonly kind: 'standby';
      readonly upstream: Upstream;
      /** Slots that are mirrored here, so that none is lost when this server is promoted. */
      readonly slots: readonly string[];
      /** In force from the first commit after a promotion, and without effect before. */
      readonly sync: SyncSet | null;
      /** The same for subscribers; with a list the server has copies of the primary's slots, too. */
      readonly subscribersAwait?: readonly string[] | null;
      /** Logical slots from its time as primary that are in the way of newer copies; absent: none. */
      readonly outdatedSlots?: readonly string[];
      readonly restartFor: string | null;
      /** Replace the data by a new copy of the upstream for this request, once, and report it. */
      readonly recloneFor?: string;
      /**
       * It was the primary, and the upstream has taken over where its WAL ends, which is here. Absent, or with
       * another end: who was primary compares itself first.
       */
      readonly endsAt?: Lsn;
      /** The primary is changing, until commits are answered again: what saves time then is to be done. */
      readonly isRoleChanging?: true;
    }
  /** Run on a copy that was brought up to a point, apart from everybody; set the data aside. */
  | { readonly kind: 'restored'; readonly order: RestoreWish }
  /**
   * Shared storage: the data is another server's. Do not run; when the own copy is outdated, remove it.
   */
  | { readonly kind: 'idle'; readonly holder: string; readonly isOutdated?: true }
  /** Shared storage: copy the data from that server's folder, tag it with this id, do not start. */
  | { readonly kind: 'take-over'; readonly from: string; readonly volumeId: string }
  /** Be stopped, orderly, and report where the WAL ends. */
  | { readonly kind: 'stop'; readonly because: string };

/** Under what a primary may accept writes. */
export interface Contract {
  /** Longest lease, and longest promise. */
  readonly ttlMs: number;
  /** Servers that may be promoted, and are asked for promises when no leader answers. Sorted. */
  readonly peers: readonly string[];
  /** So many of the peers need not promise; absent: all of them must. */
  readonly maySkip?: number;
}

/** A commit is acknowledged when `number` of these servers have it; names sorted. */
export interface SyncSet {
  readonly number: number;
  readonly names: readonly string[];
}

/** The answer to a heartbeat. */
export interface HeartbeatAnswer {
  readonly assignment: Assignment;
  /** The primary may accept writes for this long after it has sent its report; null: no lease. */
  readonly leaseMs: number | null;
  /** How far each standby's WAL is on disk, as the primary has last reported; to advance slots. */
  readonly positions: Readonly<Record<string, Lsn>>;
  /** Nothing is to be archived for this long; null: archiving goes on. */
  readonly archivePauseMs: number | null;
  /** Sent only to the server that uploads the off-site copy, since 0.3.0. */
  readonly offSite?: UploadContext;
  /** What time it is for the leader, in ISO 8601; absent: an earlier version. */
  readonly now?: string;
  /**
   * When it was given, by the monotonic clock of the leader: answers can overtake each other. Absent: an earlier
   * version, which answers reports only.
   */
  readonly atMs?: number;
}

/** Where a server's PostgreSQL is. */
export interface Place {
  readonly server: string;
  /** Docker host name on the cluster's network. */
  readonly host: string;
  /** Where it is by its own word; absent: whoever connects looks the name up. */
  readonly address?: string;
  /** It offers TLS, for certain: nothing is sent to it without. */
  readonly isEncrypted?: true;
  readonly port: number;
}

/** The primary: what a standby has is compared with it, rewound to it, and cloned from it. */
export interface Upstream extends Place {
  /** The standby that passes its WAL on: the stream comes from there. Absent: from the primary itself. */
  readonly through?: Place;
  /** This instance's own slot, on whoever it streams from; null: it does not stream, the archives feed it. */
  readonly slot: string | null;
  readonly systemIdentifier: string;
}

/** The part of the spec from which an instance renders its configuration. */
export interface InstanceSettings {
  /** Major version of PostgreSQL that the spec names; absent: an operator that does not say it. */
  readonly version?: number;
  readonly parameters: Readonly<Record<string, string>>;
  readonly hba: readonly string[];
  readonly subnet: string;
  readonly database: string;
  readonly owner: string;
  readonly archive: ArchiveSpec;
  /** Nobody waits for whole segments: none is closed before it is full. Absent: `archive.timeoutMs` counts. */
  readonly leavesSegmentsOpen?: true;
  readonly retention: RetentionSpec;
  /** Absent while it is primary. */
  readonly late?: LateSpec;
  /** Nobody but the superuser, in the container, may connect. */
  readonly isIsolated?: true;
  /** Of the spec, beside the owner and his database; absent: none. */
  readonly roles?: readonly RoleSpec[];
  readonly databases?: readonly DatabaseSpec[];
  /** Absent: an operator that does not know them, and nothing is taken away. */
  readonly logical?: LogicalSettings;
  /** Roles whose password was changed by `pgswarm password`; absent: none. */
  readonly logins?: Logins;
  /** The keys are being changed, and every server has the next ones; absent: the present ones are used. */
  readonly usesNextKey?: true;
  /** Absent: whoever asks for TLS gets it. */
  readonly isTlsRequired?: true;
  /** Absent: clients come by themselves. */
  readonly endpoint?: EndpointSettings;
}

export interface LogicalSettings {
  readonly publications: readonly PublicationSpec[];
  readonly subscriptions: readonly SubscriptionSpec[];
  /** What a subscription commits is on standbys before the publisher may forget it; absent: it is not. */
  readonly isSynchronous?: true;
}

// ── primary → peer ───────────────────────────────────────────────────────────────────────────

/** A primary that no leader answers asks every peer: do not be promoted for this long. */
export interface PromiseRequest {
  readonly cluster: string;
  /** The primary that asks. */
  readonly from: string;
  readonly to: string;
  readonly term: number;
  readonly forMs: number;
}

export type PromiseAnswer =
  { readonly promised: true } | { readonly promised: false; readonly because: string };

/** Answer of an operator that does not lead. */
export interface NotLeader {
  readonly notLeader: true;
  /** `host:port` of the leader, when known. */
  readonly leader: string | null;
}
