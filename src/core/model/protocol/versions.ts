/**
 * The protocol versions of the releases. The operator never requests a feature beyond the version
 * that an instance manager reports.
 */

/** The oldest version that the operator manages (see `model/unsupported-servers.ts`). */
export const PROTOCOL_0_5_0 = 19;

/**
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
