/** How long a failover waits for reports. */

/** Time allowed for a healthy primary to find a new operator leader. */
export const LEADER_DISCOVERY_TIMEOUT_MS = 2_000;

/**
 * How long a failover waits for the remaining standbys to report their LSNs once there is an
 * eligible candidate.
 */
export const SLOW_CANDIDATE_TIMEOUT_MS = 1000;
