/** The database contents, logical slots and logins that appear in messages and records. */
import { type Lsn } from './lsn';

/**
 * Database contents that warrant a warning: indexes built with a different collation version than
 * the image provides, and objects that do not survive a change of primary. Each server reports
 * separately, because each has its own collation library.
 */
export interface DatabaseWarningsReport {
  /** The databases that have a collation version mismatch. */
  readonly collations: readonly CollationMismatch[];
  /**
   * The unlogged tables, which are empty after a crash or promotion (PostgreSQL manual: "CREATE
   * TABLE").
   */
  readonly unlogged: TruncatedNameList;
  /** User-created logical replication slots that exist on only one server. */
  readonly slots: readonly LogicalSlot[];
  /** The libraries in the server's image that extensions and other functions use, without `.so`. */
  readonly libraries?: readonly string[];
  /**
   * The libraries that sort the intact indexes, such as `glibc 2.41` and `libicui18n.so.76`. Servers
   * before 0.6.0 do not report them.
   */
  readonly collationLibraries?: readonly string[];
  /** Present if the data has been through a major upgrade. */
  readonly outdated?: OutdatedObjects;
}

/** What a major upgrade has outdated. Names have the form `database: schema.object`. */
export interface OutdatedObjects {
  readonly indexes: TruncatedNameList;
  readonly columns: TruncatedNameList;
}

export interface LogicalSlot {
  readonly name: string;
  readonly active: boolean;
  /** The amount of WAL retained by the slot, in bytes, rounded to a multiple of 64 MB. */
  readonly keptBytes: number;
}

/** A truncated list of names and the total count. */
export interface TruncatedNameList {
  readonly count: number;
  readonly names: readonly string[];
}

export interface CollationMismatch {
  readonly database: string;
  readonly changed: readonly CollationChange[];
  /** The indexes that depend on the changed collations. */
  readonly indexes: TruncatedNameList;
}

export interface CollationChange {
  /** The SQL identifier, or null for the database's default collation. */
  readonly collation: string | null;
  /** The collation version with which the indexes were built. */
  readonly recorded: string;
  /** The collation version of the library in the image. */
  readonly actual: string;
}

/** A row of `pg_replication_slots`. */
export interface LogicalSlotReport {
  readonly name: string;
  /** Whether the slot should be synchronized to standbys. */
  readonly failover: boolean;
  /**
   * Whether the slot was synchronized from a primary. This remains true after the server is
   * promoted.
   */
  readonly synced: boolean;
  /**
   * True if a subscriber could resume from this slot after a promotion. The slot must be valid, and
   * a slot copied from the primary must be fully synchronized.
   */
  readonly usable: boolean;
  /** Whether a consumer is connected to the slot. */
  readonly active: boolean;
  /** The LSN that the subscriber has confirmed, or null if unknown. */
  readonly confirmedLsn: Lsn | null;
}

export interface LoginRotation {
  /** The number of password rotations so far. Only a role that became the owner later has 0. */
  readonly number: number;
  /** Whether the previous login is still valid. */
  readonly isOverlapping: boolean;
}

export type LoginRotations = Readonly<Record<string, LoginRotation>>;

/** A declared database that does not exist, and that pgswarm will not replace with an empty one. */
export interface MissingDatabase {
  readonly name: string;
  /** The WAL record of the DROP DATABASE, if it was found. */
  readonly dropLsn?: Lsn;
  /** Present if the restored or imported data lacks the database. Lists those that the data has. */
  readonly existing?: TruncatedNameList;
  /** Present if `existing` lists exactly one database. */
  readonly only?: InitialDatabase;
}

/** The values of `postgres.database` and `postgres.owner`. */
export interface InitialDatabase {
  readonly database: string;
  readonly owner: string;
}
