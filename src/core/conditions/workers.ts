/** Health of the instance managers' background workers. */
import { WORKER_FAILED_CODE, WORKER_STALLED_CODE, type WorkerReport } from '../workers';
import { checkServers, missingEvidenceVerdict, formatRoundedDuration } from './evidence';
import {
  failedVerdict,
  passedVerdict,
  worstVerdict,
  type ConditionCheck,
  type Verdict,
} from './verdict';

const FAILING_AFTER_MS = 60_000;

export const checkWorkersHealthy: ConditionCheck = ({ servers }) =>
  checkServers(servers, (report) =>
    report.workers === undefined
      ? missingEvidenceVerdict(report, 'its workers')
      : worstVerdict(report.workers.map((worker) => evaluateWorker(report.server, worker))),
  ) ?? passedVerdict('no background worker has been failing for more than a minute');

function evaluateWorker(server: string, { name, failure }: WorkerReport): Verdict | null {
  // Skip the off-site workers. The `OffSiteCopy` condition already covers them, and a single outage
  // should not raise two alerts.
  if (name.startsWith('off-site-')) return null;
  if (failure === null || failure.forMs < FAILING_AFTER_MS) return null;
  const isStalled = failure.reason === WORKER_STALLED_CODE;
  return failedVerdict(
    isStalled ? WORKER_STALLED_CODE : WORKER_FAILED_CODE,
    `worker ${name} on ${server} has been ${isStalled ? 'stalled' : 'failing'} for ${formatRoundedDuration(failure.forMs)}: ${failure.message}`,
  );
}
