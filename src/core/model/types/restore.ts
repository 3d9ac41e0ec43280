/** Recovery targets, in-place restores, drills and previews, as in messages and records. */
import { type Lsn } from '../../postgres/lsn';
import { type Reason } from '../../base/reasons';
import { type UpgradeRehearsal, type UpgradeTarget } from './major-upgrade';
import { type CorruptionReport } from './off-site';
import {
  type OrderedAttempt,
  type Task,
  type TaskProgress,
  type TaskRequest,
  type TaskResult,
} from './task';

export interface DroppedTable {
  readonly database: string;
  readonly schema: string | null;
  readonly name: string;
}

export type RestorePoint =
  /**
   * An ISO 8601 timestamp in UTC. All fractional digits are preserved, because PostgreSQL has
   * microsecond precision.
   */
  | { readonly kind: 'time'; readonly time: string }
  | { readonly kind: 'lsn'; readonly lsn: Lsn }
  | { readonly kind: 'xid'; readonly xid: string }
  /** A restore point created by `pg_create_restore_point()`, or the last drop of a table. */
  | { readonly kind: 'name'; readonly name: string; readonly drop?: DroppedTable }
  /** The first point at which the backup is consistent. */
  | { readonly kind: 'immediate' }
  /** The end of the available WAL. */
  | { readonly kind: 'latest' };

/**
 * `latest` is the highest archived timeline that descends from the backup's timeline. `current` is
 * the timeline on which the backup was taken.
 */
export type TargetTimeline = 'latest' | 'current' | number;

export interface RestoreTarget {
  readonly point: RestorePoint;
  /** Whether to stop just before the recovery target instead of just after it. */
  readonly isExclusive: boolean;
  readonly timeline: TargetTimeline;
  /** Every recovery ends in a promotion. The field remains because version 0.5.0 reads it. */
  readonly action: 'promote' | 'pause' | 'shutdown';
}

/** The restore instructions for the new cluster's initial primary. */
export interface BootstrapRestoreConfig {
  /**
   * The source archive volume, which must be on the initial primary's node. Empty if `remoteOf` is
   * set.
   */
  readonly volume: string;
  /** A mount point. If set, `volume` names a directory under it rather than a Docker volume. */
  readonly path?: string;
  /** The name of the source cluster, if restoring from its off-site copy instead of a volume. */
  readonly remoteOf?: string;
  /** See `isUploadSuspended`. */
  readonly upload?: boolean;
  readonly lostAt?: string;
  readonly target: RestoreTarget;
  /** The backup ID, or null to use the newest backup that ends before the recovery target. */
  readonly backup: string | null;
}

/** A request to restore to a recovery target. */
export interface InPlaceRestoreRequest {
  /** The restore ID, which has the form `r<number>` and is never reused. */
  readonly id: string;
  readonly target: RestoreTarget;
  /** The backup ID, or null to choose automatically. */
  readonly backup: string | null;
  readonly by: string;
  /** When the restore was requested, in ISO 8601. */
  readonly at: string;
}

/**
 * The user's decision on a restore. `accept` becomes `accepted` once promotion has started, after
 * which the restore cannot be undone.
 */
export type RestoreDecision = 'accept' | 'accepted' | 'undo';

/**
 * An in-place restore in progress, as stored in the state record.
 *
 * The recovery target is checked before anything changes. PostgreSQL is then stopped on all
 * servers, and the primary restores a backup and replays WAL up to the target. Only administrators
 * can connect to this restored copy, it is read-only by default, and its timeline is not archived.
 * Every server keeps its previous data. The user can try other targets before accepting or undoing
 * the restore.
 */
export interface RestoreTask {
  /**
   * The server that was the primary when the restore started. The backup is restored to its data
   * volume.
   */
  readonly server: string;
  /** The pending request, whose recovery target is still being validated. */
  readonly wanted: InPlaceRestoreRequest | null;
  /**
   * The request that is being executed or has been executed. Null until the restore starts to
   * replace the data directory.
   */
  readonly current: InPlaceRestoreRequest | null;
  readonly decision: RestoreDecision | null;
  /**
   * When the cluster stopped accepting writes (ISO 8601). Absent if the restore has not stopped the
   * cluster yet, or if an older pgswarm version wrote the record.
   */
  readonly stoppedAt?: string;
}

/** The outcome of the last restore. */
export interface RestoreResult {
  readonly id: string;
  /** When the restore ended, in ISO 8601. */
  readonly at: string;
  readonly outcome: 'refused' | 'accepted' | 'undone';
  /** A message for the user. */
  readonly message: string;
}

/**
 * The result of checking whether a recovery target is reachable. The instance manager runs this
 * check before changing any data.
 */
export interface RestoreFeasibility {
  readonly id: string;
  readonly isPossible: boolean;
  /** Names the chosen backup, or explains why the target is unreachable. */
  readonly words: string;
}

/** The recovery progress of an in-place restore, as reported by the instance manager. */
export interface RestoreProgress {
  readonly id: string;
  /** `ended` means that recovery did not end at the target. */
  readonly state: 'replaying' | 'reached' | 'ended';
  /** The replay LSN, or null until it is known. */
  readonly lsn: Lsn | null;
  /**
   * The completion time of the last replayed transaction (ISO 8601). Null if no transaction was
   * replayed or the time is unknown.
   */
  readonly lastCommitAt: string | null;
  /** A notice that the user should read before accepting the restore. */
  readonly remark?: string;
  /** Set if the restored data still follows the source of an import. */
  readonly hasImportSubscription?: true;
}

export interface RecoveryProblem {
  /** A stable reason code, such as `TargetTooEarly` or `WalMissing`. */
  readonly reason: Reason;
  /** Describes the problem and its remedy. */
  readonly message: string;
}

/** The point that recovery reached. */
export interface RecoveredPosition {
  /**
   * The end LSN of the last replayed record. If recovery failed, this may be the record's start LSN
   * instead.
   */
  readonly lsn: Lsn | null;
  /** The completion time of the last replayed transaction (ISO 8601), or null if there was none. */
  readonly at: string | null;
  readonly timeline: number | null;
}

export type ScratchRestoreKind = 'drill' | 'preview';

/** A request for a drill or preview. The operator chooses the server when the task starts. */
export interface ScratchRestoreRequest extends TaskRequest {
  readonly kind: ScratchRestoreKind;
  readonly target: RestoreTarget;
  /** The backup ID, or null to choose automatically. */
  readonly backup: string | null;
  /**
   * The server on which to restore. If null, the operator chooses a server, preferably a standby.
   */
  readonly server: string | null;
  /** For drills: restore from the off-site copy, as if all local archives were lost. */
  readonly isRemote: boolean;
  /** For drills: also rehearse this major upgrade on the restored copy. */
  readonly upgrade: UpgradeTarget | null;
  /** For previews: the server removes the copy after one dump, even if the CLI has been killed. */
  readonly isForDump: boolean;
}

/** Instructs an instance manager to run one drill or preview. */
export interface ScratchRestoreInstruction extends Omit<
  ScratchRestoreRequest,
  keyof TaskRequest | 'server'
> {
  readonly id: string;
  /** For drills: a query on the cluster's database that must return true for the restored data. */
  readonly query: string | null;
}

export interface ScratchRestoreAttempt extends OrderedAttempt<ScratchRestoreInstruction> {
  /** When the attempt began, in ISO 8601. */
  readonly at: string;
}

export type ScratchRestoreTask = Task<ScratchRestoreRequest, ScratchRestoreAttempt>;

/**
 * `ready` means that a preview is accepting connections. `given up` means that the server cancelled
 * the task in favor of higher-priority work.
 */
export interface ScratchRestoreProgress extends TaskProgress<
  'running' | 'ready' | 'ended' | 'given up'
> {
  /** A preview does not expire while it is being dumped. */
  readonly isDumping?: true;
  /** The outcome of the restore, or null while recovery is in progress. */
  readonly outcome: ScratchRestoreOutcome | null;
}

export interface ScratchRestoreOutcome {
  /** The ID of the restored backup, or null if the restore failed before one was chosen. */
  readonly backup: string | null;
  readonly restoredTo: RecoveredPosition | null;
  readonly durations: RestoreDurations;
  /** Why the restore failed, or null if it succeeded. */
  readonly problem: RecoveryProblem | null;
  /**
   * Damaged objects found in the off-site store. A drill can still succeed in this case, for
   * example by using an older backup.
   */
  readonly damage?: CorruptionReport;
  /** The result of the requested upgrade rehearsal; absent if the restore failed. */
  readonly upgrade?: UpgradeRehearsal;
}

/** The duration of each phase of a restore. Phases that never started have a duration of 0. */
export interface RestoreDurations {
  readonly unpackMs: number;
  readonly recoverMs: number;
  readonly checkMs: number;
}

/** The outcome of the last drill or preview. */
export interface ScratchRestoreResult extends ScratchRestoreOutcome, TaskResult<RecoveryProblem> {
  /** Set if the source was the off-site copy. */
  readonly isRemote?: true;
  /** When the result was recorded, in ISO 8601. */
  readonly at: string;
}
