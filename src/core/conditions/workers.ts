/** Health of the instance managers' background workers. */
import { WORKER_FAILED, WORKER_STALLED, type WorkerReport } from '../workers';
import { checkServers, missing, seconds } from './evidence';
import { failed, met, worstOf, type Check, type Verdict } from './verdict';

const FAILING_AFTER_MS = 60_000;

export const workersHealthy: Check = ({ servers }) =>
  checkServers(servers, (report) =>
    report.workers === undefined
      ? missing(report, 'its workers')
      : worstOf(report.workers.map((worker) => judgeWorker(report.server, worker))),
  ) ?? met('no background worker has been failing for more than a minute');

function judgeWorker(server: string, { name, failure }: WorkerReport): Verdict | null {
  // `OffSiteCopy` covers the off-site workers: one outage should raise one alert.
  if (name.startsWith('off-site-')) return null;
  if (failure === null || failure.forMs < FAILING_AFTER_MS) return null;
  const isStalled = failure.reason === WORKER_STALLED;
  return failed(
    isStalled ? WORKER_STALLED : WORKER_FAILED,
    `worker ${name} on ${server} has been ${isStalled ? 'stalled' : 'failing'} for ${seconds(failure.forMs)}: ${failure.message}`,
  );
}
