/** One reading of PostgreSQL's statistics views. Its size does not grow with the server's contents. */

/** The most databases, and the most replication slots, in a sample. */
export const MAX_SAMPLED_OBJECTS = 50;

export interface ActivitySample {
  readonly startedAtSeconds: number;
  /** The number of client sessions in each state of `pg_stat_activity`. */
  readonly sessions: Readonly<Record<string, number>>;
  readonly waitingSessions: number;
  readonly longestTransactionSeconds: number;
  /** Null unless a session is waiting for a lock on a table or row. */
  readonly lockQueue: LockQueue | null;
  /** Identifies the earliest commit that is waiting for a synchronous standby. */
  readonly waitingCommit: string | null;
  /** The processes that PostgreSQL needs besides the sessions, such as the checkpointer. */
  readonly helpers: readonly { readonly pid: number; readonly type: string }[];
  readonly oldestPrepared: PreparedTransaction | null;
  /** Whatever has the oldest `xmin`, and thus limits what VACUUM can freeze. */
  readonly horizon: HorizonHolder | null;
  readonly transactionAge: CounterAge;
  readonly multixactAge: CounterAge;
  /** The sum over all databases and the shared catalogs. */
  readonly checksumFailures: number;
  readonly checkpoints: { readonly timed: number; readonly requested: number };
  readonly databases: readonly DatabaseStatistics[];
  readonly slots: readonly SlotStatistics[];
  /** The requested roles that exist. */
  readonly logins: readonly LoginFacts[];
  /** The distinct defaults of `synchronous_commit` for roles and databases. */
  readonly commitDefaults: readonly string[];
  /** The setting that makes the transactions of one of the requested writers read-only, if any. */
  readonly readOnlyDefault: {
    readonly writer: Writer;
    readonly role: string | null;
    readonly database: string | null;
  } | null;
}

/** A role that is expected to write to a database. */
export interface Writer {
  readonly role: string;
  readonly database: string;
}

export interface LockQueue {
  readonly sessions: number;
  readonly longestSeconds: number;
  /** A session that the others wait for. Null if it is a prepared transaction or has just ended. */
  readonly blocker: {
    readonly pid: number;
    readonly role: string | null;
    readonly state: string | null;
  } | null;
}

export interface PreparedTransaction {
  readonly id: string;
  readonly database: string;
  readonly seconds: number;
}

export interface HorizonHolder {
  readonly kind: 'slot' | 'prepared' | 'session' | 'standby';
  /** The name of the slot, transaction or standby, or the PID of the session. */
  readonly name: string;
  readonly age: number;
}

/** The age of the oldest unfrozen ID in any database. */
export interface CounterAge {
  readonly database: string;
  readonly age: number;
  /** The age at which autovacuum starts freezing. */
  readonly freezeAge: number;
}

/** The counters have the names of the columns of `pg_stat_database`. */
export interface DatabaseStatistics {
  readonly name: string;
  readonly transactionAge: number;
  readonly multixactAge: number;
  readonly counters: Readonly<Record<string, number | null>>;
}

export interface SlotStatistics {
  readonly name: string;
  readonly isActive: boolean;
  /** Null if the slot reserves no WAL. */
  readonly retainedBytes: number | null;
}

export interface LoginFacts {
  readonly name: string;
  readonly canLogin: boolean;
  readonly isExpired: boolean;
  readonly isAtLimit: boolean;
  /** Also true while a password rotation is about to set the password. */
  readonly hasPassword: boolean;
  /** Whether the role has the CONNECT privilege on the initial database, or that does not exist. */
  readonly canConnect: boolean;
}
