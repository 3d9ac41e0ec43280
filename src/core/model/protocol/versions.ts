/**
 * The protocol versions of the releases. The operator never requests a feature beyond the version
 * that an instance manager reports. Release 0.1.0 reports no version, which means 1.
 */

/**
 * Release 0.2.0 added:
 *
 * - failover: `leaveUpstream`, and lease extensions that do not reach every peer (`maySkip`)
 * - switchover: promotion without waiting for lease extensions to expire (`isHandedOver`), and the
 *   old primary's start as a standby during the promotion (`endsAt`)
 * - recloning a standby that still has data (`recloneFor`)
 * - the rollback of an unaccepted in-place restore after the cluster has been recreated
 * - endpoints (`settings.endpoint`), declared roles and databases, and password rotation
 * - root key rotation (`usesNextKey`)
 * - off-site uploads (`copiesOffSite`), and restore drills from the off-site copy (`isRemote`)
 * - cascading replication (`through`, `idleSlots`)
 * - logical slots (`subscribersAwait`, `outdatedSlots`), and declared publications and
 *   subscriptions (`settings.logical`)
 * - shared storage (`idle`, `take-over`)
 */
export const PROTOCOL_0_2_0 = 13;

/**
 * Release 0.3.0 added:
 *
 * - transparent endpoints (`settings.endpoint.proxy`)
 * - role attributes, network logins as `postgres`, and `drainMs`
 * - imports (`import`, `settings.isClosed`)
 * - major upgrades (`upgrade`, `upgradeFollowUp`)
 */
export const PROTOCOL_0_3_0 = 17;

/**
 * Release 0.4.0 added:
 *
 * - the end of the WAL of a server that is stopped for a major upgrade (`measuresWal`)
 * - `sftp`, `azure` and `retention` in `archive.remote`
 * - the cancellation of a load (`isCancelled`)
 * - `findings` in reports
 * - a restart merely to unmount the archive from which the cluster was restored
 */
export const PROTOCOL_0_4_0 = 18;

/**
 * Release 0.5.0 (version 19) added `hasSuccessor`, `reservedTimeline`, `hasAmbiguousWal`,
 * `replacementVolume` and the `revision` of the lease settings.
 *
 * Release 0.6.0 added:
 *
 * - `postgres.hba` for clients on the private network of a cluster with an endpoint
 * - `requiresAllRows` in the instruction to load a dump
 */
export const PROTOCOL_0_6_0 = 20;

/**
 * The version that this instance manager reports. A release that adds a task or an order increments
 * it, and gets a constant like those above once a decision depends on it.
 */
export const PROTOCOL_VERSION = 20;
