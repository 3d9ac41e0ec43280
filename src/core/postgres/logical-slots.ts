/**
 * Logical replication slots record where a subscriber resumes. Since PostgreSQL 17, slots created
 * with `failover` are synchronized to standbys. Any other slot exists on one server and is lost
 * when the primary changes.
 */
import { type Lsn } from './lsn';

/** The first major version of PostgreSQL with failover slots. */
export const FAILOVER_SLOTS_MIN_VERSION = 17;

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

type Parameters = Readonly<Record<string, string>>;

/** Whether the spec's `wal_level` is `logical`. The value is case-insensitive. */
export const isWalLevelLogical = ({ wal_level: level }: Parameters): boolean =>
  level?.toLowerCase() === 'logical';

/**
 * Whether failover slots are synchronized. This requires `hot_standby_feedback`, which the user can
 * disable.
 */
export const isSlotSyncEnabled = (user: Parameters, majorVersion: number): boolean =>
  isWalLevelLogical(user) &&
  majorVersion >= FAILOVER_SLOTS_MIN_VERSION &&
  !/^(0|f|n|of)/i.test(user['hot_standby_feedback'] ?? 'on') &&
  !/^(0|f|n|of)/i.test(user['sync_replication_slots'] ?? 'on');
