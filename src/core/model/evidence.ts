/**
 * Checks whether the measurements in a server's report, such as free disk space, are up to date.
 * Even a recent report can contain old values: if a worker fails or hangs, the instance manager
 * keeps reporting that worker's last measurement.
 */
import { type Report } from './protocol';
import { describeSilence, type ServerView, type ClusterView } from './situation';
import { formatDuration } from '../base/quantities';
import {
  createInactiveResult,
  SERVER_UNAVAILABLE_REASON,
  createUnknownResult,
  pickWorstResult,
  type ConditionCheckResult,
} from './condition-result';

export interface MeasurementDefinition {
  readonly description: string;
  readonly worker: string;
  readonly maxAgeMs: number;
}

export const DATA_VOLUME_SPACE_MEASUREMENT: MeasurementDefinition = {
  description: 'the free space on its data volume',
  worker: 'disk-space',
  maxAgeMs: 15_000,
};
export const ARCHIVE_CONTENTS_MEASUREMENT: MeasurementDefinition = {
  description: 'the state of its archive volume',
  worker: 'archive-maintenance',
  maxAgeMs: 60_000,
};
export const ARCHIVE_LAG_MEASUREMENT: MeasurementDefinition = {
  description: 'its archive lag',
  worker: 'open-segment',
  maxAgeMs: 15_000,
};
/**
 * The freshness requirement for a server's reported collation versions. `maxAgeMs` is high because
 * the worker runs less often as the number of databases grows.
 */
export const COLLATION_VERSION_MEASUREMENT: MeasurementDefinition = {
  description: 'its collation versions',
  worker: 'database-contents',
  maxAgeMs: 6 * 3_600_000,
};

/** A worker's last result remains valid until the worker has been failing for this long. */
const FAILURE_TOLERANCE_MS = 15_000;

export const formatRoundedDuration = (ms: number): string =>
  formatDuration(Math.round(ms / 1000) * 1000);

export const SWARM_STATE_UNKNOWN_RESULT = createUnknownResult(
  'EvidenceMissing',
  'could not compare the Swarm services with the spec',
);
export const NO_PRIMARY_RESULT = createUnknownResult(
  SERVER_UNAVAILABLE_REASON,
  'there is no status report from a running primary',
);

/** A predicted report has no measurements, which must not make the predicted cluster degraded. */
export const createMissingMeasurementResult = (
  { server, workers }: Report,
  what: string,
): ConditionCheckResult =>
  workers === undefined
    ? createInactiveResult('NotReported', `${server} does not report ${what}`)
    : createUnknownResult('EvidenceMissing', `${server} has not reported ${what}`);

export function checkWorkerFailure(
  { server, workers }: Report,
  worker: string,
): ConditionCheckResult | null {
  const failure = workers?.find(({ name }) => name === worker)?.failure ?? null;
  if (failure === null || failure.forMs < FAILURE_TOLERANCE_MS) return null;
  const message = `worker ${worker} on ${server} has been failing for ${formatRoundedDuration(failure.forMs)}: ${failure.message}`;
  return { ...createUnknownResult('EvidenceStale', message), forMs: failure.forMs };
}

/**
 * Checks whether a measurement is stale, and returns a condition result if it is. Returns null if
 * the measurement is recent, or if the report is only a prediction.
 */
export function checkMeasurementStaleness(
  report: Report,
  { description, worker, maxAgeMs }: MeasurementDefinition,
): ConditionCheckResult | null {
  if (report.workers === undefined) return null;
  const failure = checkWorkerFailure(report, worker);
  if (failure !== null) return failure;
  const ageMs = report.workers.find(({ name }) => name === worker)?.lastSuccessAgeMs ?? null;
  if (ageMs === null) return createMissingMeasurementResult(report, description);
  return ageMs <= maxAgeMs
    ? null
    : createUnknownResult(
        'EvidenceStale',
        `${report.server} last checked ${description} ${formatRoundedDuration(ageMs)} ago`,
      );
}

export const isMeasurementFresh = (
  report: Report | null,
  measurement: MeasurementDefinition,
): boolean => report !== null && checkMeasurementStaleness(report, measurement) === null;

/**
 * Checks that the server's reported backup list is up to date. Returns null if the check passes.
 */
export const checkBackupListStaleness = (report: Report): ConditionCheckResult | null =>
  checkMeasurementStaleness(report, ARCHIVE_CONTENTS_MEASUREMENT) ??
  checkWorkerFailure(report, 'backup-catalogue');

/** Checks that a measurement is present and up to date. Returns null if the check passes. */
export const requireFreshMeasurement = (
  report: Report,
  measurement: MeasurementDefinition,
  value: unknown,
): ConditionCheckResult | null =>
  checkMeasurementStaleness(report, measurement) ??
  (value == null ? createMissingMeasurementResult(report, measurement.description) : null);

type ServerCheck = (report: Report, server: ServerView) => ConditionCheckResult | null;

/**
 * Runs the check on each server and returns the worst result, or null if every server is reporting
 * and passes.
 */
export const checkServers = (
  servers: readonly ServerView[],
  check: ServerCheck,
): ConditionCheckResult | null =>
  pickWorstResult(
    servers.map((server) =>
      server.report === null
        ? createUnknownResult(SERVER_UNAVAILABLE_REASON, describeSilence(server))
        : check(server.report, server),
    ),
  );

const isRunning = ({ asPrimary, asStandby }: ServerView): boolean =>
  (asPrimary ?? asStandby) !== null;

/**
 * Runs the check only on servers where PostgreSQL is running. The result is unknown if any server
 * is not reporting or no server is running.
 */
export const checkRunningServers = (
  { servers }: ClusterView,
  check: ServerCheck,
): ConditionCheckResult | null =>
  checkServers(servers, (report, server) => (isRunning(server) ? check(report, server) : null)) ??
  (servers.some(isRunning) ? null : NO_PRIMARY_RESULT);
