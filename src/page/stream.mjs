/**
 * Receives live updates from the operator. EventSource reconnects after most failures, but it does
 * not detect a stalled connection or retry a rejected request, so this module handles both.
 * @typedef {import('../core/reporting/overview').DashboardData} DashboardData
 * @typedef {import('../core/reporting/overview').DashboardUpdate} DashboardUpdate
 *
 * @typedef {object} Listener
 * @property {(overview: DashboardData) => void} onUpdate
 * @property {(problem: string | null, lastAtMs: number | null) => void} onConnectionChange
 */

/**
 * Updates normally arrive several times per second, but an operator may wait up to 4 s for a
 * response from the leading operator.
 */
const IDLE_TIMEOUT_MS = 7_000;
const RECONNECT_DELAY_MS = 1_000;

/**
 * Returns the overview that results from applying an incremental update.
 * @param {DashboardData | null} before
 * @param {DashboardUpdate} change
 * @returns {DashboardData}
 */
export function applyChange(before, { at, clusters, cluster, parts }) {
  const current = cluster === undefined ? (before?.cluster ?? null) : cluster;
  return {
    at,
    clusters: clusters ?? before?.clusters ?? [],
    cluster: current === null || parts === undefined ? current : { ...current, ...parts },
  };
}

/**
 * Subscribes to updates and returns a function that unsubscribes.
 * @param {string} cluster An empty string selects the cluster if there is exactly one.
 * @param {Listener} listener
 */
export function subscribeToOverview(cluster, { onUpdate, onConnectionChange }) {
  /** @type {DashboardData | null} */
  let current = null;
  /** @type {number | null} */
  let lastAtMs = null;
  /** @type {EventSource} */
  let source;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  /** @param {number} ms */
  const scheduleReconnect = (ms) => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      source.close();
      open();
    }, ms);
  };
  const handleDisconnect = () => {
    onConnectionChange('Could not connect to the operator', lastAtMs);
    if (source.readyState !== EventSource.CLOSED) return;
    void reloadIfLoggedOut();
    scheduleReconnect(RECONNECT_DELAY_MS);
  };
  const open = () => {
    source = new EventSource(`/events?cluster=${encodeURIComponent(cluster)}`);
    // The first message on each connection contains the complete overview.
    current = null;
    scheduleReconnect(IDLE_TIMEOUT_MS + RECONNECT_DELAY_MS);
    source.onerror = handleDisconnect;
    source.onmessage = ({ data }) => {
      lastAtMs = Date.now();
      resetIdleTimer();
      current = applyChange(current, JSON.parse(data));
      onConnectionChange(null, lastAtMs);
      onUpdate(current);
    };
    source.addEventListener('trouble', ({ data }) => {
      resetIdleTimer();
      onConnectionChange(JSON.parse(data).message, lastAtMs);
    });
  };
  const resetIdleTimer = () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      source.close();
      handleDisconnect();
    }, IDLE_TIMEOUT_MS);
  };
  open();
  return () => {
    clearTimeout(timer);
    source.close();
  };
}

/** Reloads the page to show the login form if the session has expired. */
async function reloadIfLoggedOut() {
  const response = await fetch('/', { method: 'HEAD' }).catch(() => null);
  if (response?.status === 401) location.reload();
}
