/** Health of the instance managers' background workers. */
import { WORKER_FAILED_CODE, WORKER_STALLED_CODE, type WorkerReport } from '../../model/workers';
import {
  checkServers,
  createMissingMeasurementResult,
  formatRoundedDuration,
} from '../../model/evidence';
import {
  createFailedResult,
  createPassedResult,
  pickWorstResult,
  type ConditionCheck,
  type ConditionCheckResult,
} from '../../model/condition-result';

const FAILING_AFTER_MS = 60_000;

export const checkWorkersHealthy: ConditionCheck = ({ servers }) =>
  checkServers(servers, (report) =>
    report.workers === undefined || report.workers.length === 0
      ? createMissingMeasurementResult(report, 'its workers')
      : pickWorstResult(report.workers.map((worker) => evaluateWorker(report.server, worker))),
  ) ?? createPassedResult('no background worker has been failing for more than a minute');

function evaluateWorker(
  server: string,
  { name, failure }: WorkerReport,
): ConditionCheckResult | null {
  // Skip the off-site workers. The `OffSiteCopy` condition already covers them, and a single outage
  // should not raise two alerts.
  if (name.startsWith('off-site-')) return null;
  if (failure === null || failure.forMs < FAILING_AFTER_MS) return null;
  const isStalled = failure.reason === WORKER_STALLED_CODE;
  return createFailedResult(
    isStalled ? WORKER_STALLED_CODE : WORKER_FAILED_CODE,
    `worker ${name} on ${server} has been ${isStalled ? 'stalled' : 'failing'} for ${formatRoundedDuration(failure.forMs)}: ${failure.message}`,
  );
}
