/** The parts of a report that describe PostgreSQL. */
import type { Lsn } from '../../postgres/lsn';
import type { MissingDatabase } from '../../postgres/types';
import type { ServerProblem } from './problem';
import { type Reason } from '../../base/reasons';

export interface ActivityFinding {
  /** The condition that the finding makes False. Absent for a warning. */
  readonly type?: 'ClientsServed' | 'TransactionAge' | 'DataIntact';
  readonly reason: Reason;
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
  readonly missingDatabases?: readonly MissingDatabase[];
  /** The undeclared roles that can log in, and that were declared before 0.6.0 or in another cluster. */
  readonly leftoverRoles?: readonly string[];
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
    /** The subscription's OID; absent until the subscription has been created. */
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
      /** The timeline on which this standby has run as a primary without pgswarm, until it has rejoined. */
      readonly manualTimeline?: number;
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
  /** The REDO LSN of the latest checkpoint. Absent before 0.6.0. */
  readonly redoLsn?: Lsn;
  readonly standbys: readonly StreamingStandby[];
  /** The standbys that have recently been silent or persistently behind; absent if none. */
  readonly slowStandbys?: readonly string[];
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
  /** Client connection counts. */
  readonly connections?: ClientConnectionCounts;
  /** The PostgreSQL version, such as `17.6`. */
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
  /** The standby's write LSN. */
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
   * read all of its local WAL.
   */
  readonly receivedLsn: Lsn | null;
  readonly replayedLsn: Lsn;
  /** The REDO LSN of the latest restartpoint. Absent before 0.6.0. */
  readonly redoLsn?: Lsn;
  /** The highest end-of-WAL LSN that the upstream has announced since PostgreSQL started. */
  readonly upstreamLsn: Lsn | null;
  /** Why replay is blocked and how to resume it; absent if it is not known to be blocked. */
  readonly heldBy?: string;
  /** The WAL receiver has begun at the start of a segment, whose file may not have the replayed WAL yet. */
  readonly isRefilling?: true;
  /** From `pg_stat_wal_receiver`; null if no WAL receiver is running. */
  readonly receiver: { readonly status: string; readonly host: string } | null;
  /** The cascading standbys that stream from this server, if any. */
  readonly standbys?: readonly StreamingStandby[];
  readonly pendingRestart: readonly string[];
  /** Free space on the data volume; absent if it could not be measured. */
  readonly freeBytes?: number;
  /** Client connection counts. */
  readonly connections?: ClientConnectionCounts;
  /** The PostgreSQL version, such as `17.6`. */
  readonly version?: string;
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
  /** Set if commits may have been acknowledged without a standby (see `SyncOverride`). */
  readonly wasSyncOverridden?: true;
  /** Set if `fromLsn` is the target of an accepted restore, and not the point of a failover. */
  readonly isRestorePoint?: true;
  /** Set if all commits followed a manual promotion. `term` is then the term in which the server rejoined. */
  readonly isManual?: true;
  /** The times of the first and last commit (ISO 8601); null if there are no commits. */
  readonly firstCommitAt: string | null;
  readonly lastCommitAt: string | null;
  /** The directory in the data volume where the diverged WAL is preserved. */
  readonly keptIn: string;
}

/** A value of `synchronous_standby_names` that was set on a primary outside pgswarm. */
export interface SyncOverride {
  readonly term: number;
  readonly syncNames: string;
}

export interface ServerActivity {
  /** The number of client sessions in each state of `pg_stat_activity`. */
  readonly states: Readonly<Record<string, number>>;
  /** Commits and rollbacks between the last two samples, or null if there are not two yet. */
  readonly transactionsPerSecond: number | null;
  /** The oldest transactions, the longest waits for locks, and the sessions that cause those. */
  readonly sessions: readonly SessionActivity[];
}

export interface SessionActivity {
  readonly pid: number;
  readonly role: string | null;
  readonly database: string | null;
  readonly application: string | null;
  readonly state: string | null;
  readonly transactionSeconds: number | null;
  /** The PIDs of some of the sessions that this one waits for. A prepared transaction has PID 0. */
  readonly blockedBy: readonly number[];
  /** Present only in a response to `pgswarm top`. */
  readonly query?: string | null;
}
