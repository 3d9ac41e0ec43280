/**
 * Logical replication slots record where a subscriber resumes. Since PostgreSQL 17, slots created
 * with `failover` are synchronized to standbys. Any other slot exists on one server and is lost
 * when the primary changes.
 */

/** The first major version of PostgreSQL with failover slots. */
export const FAILOVER_SLOTS_MIN_VERSION = 17;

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
