/**
 * Checks whether a server's measurements are recent. A recent report does not prove this: if a
 * worker fails or hangs, the instance manager keeps reporting that worker's last measurement.
 */
import { type Report } from '../protocol';
import { type ServerView, type ClusterView } from '../situation';
import { formatDuration } from '../spec/quantities';
import {
  inactiveVerdict,
  SERVER_UNAVAILABLE_REASON,
  unknownVerdict,
  worstVerdict,
  type Verdict,
} from './verdict';

export interface MeasurementDefinition {
  readonly what: string;
  readonly worker: string;
  readonly maxAgeMs: number;
}

export const DATA_VOLUME_SPACE_MEASUREMENT: MeasurementDefinition = {
  what: 'the free space on its data volume',
  worker: 'disk-space',
  maxAgeMs: 15_000,
};
export const ARCHIVE_CONTENTS_MEASUREMENT: MeasurementDefinition = {
  what: 'the state of its archive volume',
  worker: 'archive-maintenance',
  maxAgeMs: 60_000,
};
export const ARCHIVE_LAG_MEASUREMENT: MeasurementDefinition = {
  what: 'its archive lag',
  worker: 'open-segment',
  maxAgeMs: 15_000,
};
/** The maximum age is generous because the worker's interval grows with the number of databases. */
export const COLLATION_VERSION_MEASUREMENT: MeasurementDefinition = {
  what: 'its collation versions',
  worker: 'database-contents',
  maxAgeMs: 6 * 3_600_000,
};

/** A worker's last result remains valid until the worker has been failing for this long. */
const FAILURE_TOLERANCE_MS = 15_000;

export const formatRoundedDuration = (ms: number): string =>
  formatDuration(Math.round(ms / 1000) * 1000);

export const SWARM_STATE_UNKNOWN_VERDICT = unknownVerdict(
  'EvidenceMissing',
  'could not compare the Swarm services with the spec',
);
export const NO_PRIMARY_VERDICT = unknownVerdict(
  SERVER_UNAVAILABLE_REASON,
  'there is no status report from a running primary',
);

/**
 * Returns the verdict for a measurement that a server did not report. Versions before 0.3.0 do not
 * report every measurement, so a value missing from such a server must not make the condition
 * false.
 */
export const missingEvidenceVerdict = ({ server, workers }: Report, what: string): Verdict =>
  workers === undefined
    ? inactiveVerdict(
        'NotReported',
        `${server} runs an earlier version and does not report ${what}`,
      )
    : unknownVerdict('EvidenceMissing', `${server} has not reported ${what}`);

export function checkWorkerFailure({ server, workers }: Report, worker: string): Verdict | null {
  const failure = workers?.find(({ name }) => name === worker)?.failure ?? null;
  if (failure === null || failure.forMs < FAILURE_TOLERANCE_MS) return null;
  const message = `worker ${worker} on ${server} has been failing for ${formatRoundedDuration(failure.forMs)}: ${failure.message}`;
  return { ...unknownVerdict('EvidenceStale', message), forMs: failure.forMs };
}

/**
 * Returns a verdict if the measurement is stale. Returns null if it is recent, or if the server's
 * version is too old to report on its workers.
 */
export function checkMeasurementStaleness(
  report: Report,
  { what, worker, maxAgeMs }: MeasurementDefinition,
): Verdict | null {
  if (report.workers === undefined) return null;
  const failure = checkWorkerFailure(report, worker);
  if (failure !== null) return failure;
  const ageMs = report.workers.find(({ name }) => name === worker)?.lastSuccessAgeMs ?? null;
  if (ageMs === null) return missingEvidenceVerdict(report, what);
  return ageMs <= maxAgeMs
    ? null
    : unknownVerdict(
        'EvidenceStale',
        `${report.server} last checked ${what} ${formatRoundedDuration(ageMs)} ago`,
      );
}

export const isMeasurementFresh = (
  report: Report | null,
  measurement: MeasurementDefinition,
): boolean => report !== null && checkMeasurementStaleness(report, measurement) === null;

/** Returns a verdict if the server's reported backup list is stale, and null otherwise. */
export const checkBackupListStaleness = (report: Report): Verdict | null =>
  checkMeasurementStaleness(report, ARCHIVE_CONTENTS_MEASUREMENT) ??
  checkWorkerFailure(report, 'backup-catalogue');

/** Returns a verdict if the measured value is missing or stale, and null otherwise. */
export const requireFreshMeasurement = (
  report: Report,
  measurement: MeasurementDefinition,
  value: unknown,
): Verdict | null =>
  checkMeasurementStaleness(report, measurement) ??
  (value == null ? missingEvidenceVerdict(report, measurement.what) : null);

type ServerCheck = (report: Report, server: ServerView) => Verdict | null;

/** Returns the worst verdict, or null if every server is reporting and passes the check. */
export const checkServers = (servers: readonly ServerView[], check: ServerCheck): Verdict | null =>
  worstVerdict(
    servers.map((server) =>
      server.report === null
        ? unknownVerdict(SERVER_UNAVAILABLE_REASON, `${server.name} is not reporting`)
        : check(server.report, server),
    ),
  );

const isRunning = ({ asPrimary, asStandby }: ServerView): boolean =>
  (asPrimary ?? asStandby) !== null;

/**
 * Checks only the servers on which PostgreSQL is running. The verdict is unknown if any server is
 * not reporting or no server is running.
 */
export const checkRunningServers = ({ servers }: ClusterView, check: ServerCheck): Verdict | null =>
  checkServers(servers, (report, server) => (isRunning(server) ? check(report, server) : null)) ??
  (servers.some(isRunning) ? null : NO_PRIMARY_VERDICT);
