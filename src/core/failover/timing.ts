/** How long a failover waits for reports. */

/** A primary that was only waiting for a new leader has found it by then. */
export const RECEPTION_MS = 2_000;

/** How long a server that may still answer the roll call is waited for when another one is fit. */
export const STRAGGLERS_MS = 1000;
