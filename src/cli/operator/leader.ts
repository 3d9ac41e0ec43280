/**
 * Retries requests to the operator leader. Electing a new leader takes only seconds, so commands
 * wait for the election instead of failing.
 */
import { OperatingError } from '../../core/base/errors';
import { loadCluster, type LoadedCluster } from '../cluster';
import { type CliPorts } from '../ports';
import { createProgressPrinter } from '../text/progress';

/**
 * How long to keep retrying. This allows for a Swarm leader election followed by an operator leader
 * election.
 */
const LEADER_TIMEOUT_MS = 20_000;
const RETRY_INTERVAL_MS = 500;

/**
 * Sends a request to the operator leader. While there is no leader, retries and shows progress.
 * Throws on a permanent error, on timeout, or on Ctrl-C.
 */
export async function queryLeaderWithRetry<T>(
  ports: CliPorts,
  sendRequest: () => Promise<T>,
): Promise<T> {
  const deadlineMs = ports.clock.monotonicMs() + LEADER_TIMEOUT_MS;
  const show = createProgressPrinter(ports);
  for (;;) {
    try {
      return await sendRequest();
    } catch (error) {
      // Also retry `stale` errors, which can occur when the operator's container has just been
      // removed.
      const isRetryable =
        error instanceof OperatingError && (error.kind === 'transient' || error.kind === 'stale');
      if (!isRetryable || ports.clock.monotonicMs() >= deadlineMs) throw error;
      show(error.message);
      if (!(await ports.clock.pause(RETRY_INTERVAL_MS))) throw error;
    }
  }
}

/** Loads a cluster including its instance reports, waiting for an operator leader if needed. */
export async function loadClusterWithReports(
  ports: CliPorts,
  cluster: string,
): Promise<LoadedCluster> {
  const loaded = await loadCluster(ports, cluster);
  if (loaded.operatorError === null) return loaded;
  await queryLeaderWithRetry(ports, () => ports.connect().operator.cluster(cluster));
  return await loadCluster(ports, cluster);
}
