/** The intervals and timeouts of the exchange. */

/** The heartbeat interval when nothing changes. */
export const HEARTBEAT_INTERVAL_MS = 1000;
/** A report older than this is stale, and its server's state is `unknown`. */
export const REPORT_MAX_AGE_MS = 3500;
/** How long an instance manager waits for a response before also trying the other operators. */
export const HEARTBEAT_TIMEOUT_MS = 1500;
/**
 * Heartbeat responses that take longer than this are discarded. A slow response does not lengthen
 * the lease, which is measured from when the heartbeat was sent.
 */
export const HEARTBEAT_RESPONSE_MAX_AGE_MS = 3500;
/** A long poll is answered after this time even if the assignment has not changed. */
export const ASSIGNMENT_POLL_TIMEOUT_MS = 20_000;
