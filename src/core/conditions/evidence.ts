/**
 * Whether a server's measurements are recent. A fresh report is not sufficient: an instance manager
 * keeps reporting its last measurement while the worker that takes it fails or hangs.
 */
import { type Report } from '../protocol';
import { type ServerView, type View } from '../situation';
import { formatDuration } from '../spec/quantities';
import { inactive, SERVER_UNAVAILABLE, unknown, worstOf, type Verdict } from './verdict';

export interface Measurement {
  readonly what: string;
  readonly worker: string;
  readonly maxAgeMs: number;
}

export const DATA_SPACE: Measurement = {
  what: 'the free space of its data volume',
  worker: 'disk-space',
  maxAgeMs: 15_000,
};
export const ARCHIVE_CONTENTS: Measurement = {
  what: 'the state of its archive volume',
  worker: 'archive-maintenance',
  maxAgeMs: 60_000,
};
export const ARCHIVE_LAG: Measurement = {
  what: 'its archive lag',
  worker: 'open-segment',
  maxAgeMs: 15_000,
};
/** The maximum age is generous because the worker's interval grows with the number of databases. */
export const COLLATIONS: Measurement = {
  what: 'its collation versions',
  worker: 'database-contents',
  maxAgeMs: 6 * 3_600_000,
};

/** A worker's last result remains valid until the worker has been failing for this long. */
const FAILURE_TOLERANCE_MS = 15_000;

export const seconds = (ms: number): string => formatDuration(Math.round(ms / 1000) * 1000);

export const SWARM_UNKNOWN = unknown(
  'EvidenceMissing',
  'could not compare the Swarm services with the spec',
);
export const NO_PRIMARY = unknown(SERVER_UNAVAILABLE, 'no running primary is reporting');

/** Versions before 0.3.0 cannot supply all evidence, which must not degrade their cluster. */
export const missing = ({ server, workers }: Report, what: string): Verdict =>
  workers === undefined
    ? inactive('NotReported', `${server} runs an earlier version and does not report ${what}`)
    : unknown('EvidenceMissing', `${server} has not reported ${what}`);

export function workerFailure({ server, workers }: Report, worker: string): Verdict | null {
  const failure = workers?.find(({ name }) => name === worker)?.failure ?? null;
  if (failure === null || failure.forMs < FAILURE_TOLERANCE_MS) return null;
  const message = `worker ${worker} on ${server} has been failing for ${seconds(failure.forMs)}: ${failure.message}`;
  return { ...unknown('EvidenceStale', message), forMs: failure.forMs };
}

/** Why a measurement cannot be trusted; null if it is recent or the server predates workers. */
export function staleness(report: Report, { what, worker, maxAgeMs }: Measurement): Verdict | null {
  if (report.workers === undefined) return null;
  const failure = workerFailure(report, worker);
  if (failure !== null) return failure;
  const ageMs = report.workers.find(({ name }) => name === worker)?.lastSuccessAgeMs ?? null;
  if (ageMs === null) return missing(report, what);
  return ageMs <= maxAgeMs
    ? null
    : unknown('EvidenceStale', `${report.server} last checked ${what} ${seconds(ageMs)} ago`);
}

export const isFresh = (report: Report | null, measurement: Measurement): boolean =>
  report !== null && staleness(report, measurement) === null;

/** Why a server's list of backups cannot be trusted; null if it is recent. */
export const backupListStaleness = (report: Report): Verdict | null =>
  staleness(report, ARCHIVE_CONTENTS) ?? workerFailure(report, 'backup-catalogue');

/** Returns a verdict if the measured value is missing or stale, and null otherwise. */
export const unlessMeasured = (
  report: Report,
  measurement: Measurement,
  value: unknown,
): Verdict | null =>
  staleness(report, measurement) ?? (value == null ? missing(report, measurement.what) : null);

type ServerCheck = (report: Report, server: ServerView) => Verdict | null;

/** Returns the worst verdict, or null if every server is reporting and passes the check. */
export const checkServers = (servers: readonly ServerView[], check: ServerCheck): Verdict | null =>
  worstOf(
    servers.map((server) =>
      server.report === null
        ? unknown(SERVER_UNAVAILABLE, `${server.name} is not reporting`)
        : check(server.report, server),
    ),
  );

const isRunning = ({ asPrimary, asStandby }: ServerView): boolean =>
  (asPrimary ?? asStandby) !== null;

/** Skips servers that report that PostgreSQL is stopped, but requires at least one running server. */
export const checkRunningServers = ({ servers }: View, check: ServerCheck): Verdict | null =>
  checkServers(servers, (report, server) => (isRunning(server) ? check(report, server) : null)) ??
  (servers.some(isRunning) ? null : NO_PRIMARY);
