/** The protocol version, and the version in which each feature appeared. */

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
/** An earlier server is not restarted merely to unmount the archive that it was restored from. */
export const MIN_PROTOCOL_FOR_UNMOUNT = 18;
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
