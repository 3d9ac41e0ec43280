/** Keeps each instance manager's latest report and detects significant changes. */
import { type ReceivedReport } from '../../model/observation';
import { type Report } from '../../model/protocol';

export interface TrackedReports {
  /** The latest report of each server, keyed by server name. */
  readonly newest: Readonly<Record<string, ReceivedReport>>;
  /** The highest sequence number received, keyed by server and boot ID. */
  readonly sequences: Readonly<Record<string, number>>;
  /**
   * Each server's latest report, serialized without its volatile fields. The text is cached to make
   * comparison with the next report cheaper.
   */
  readonly settled: Readonly<Record<string, string>>;
  /** The number of reports in which a non-volatile field changed. */
  readonly news: number;
}

export const EMPTY_TRACKED_REPORTS: TrackedReports = {
  newest: {},
  sequences: {},
  settled: {},
  news: 0,
};

/**
 * Records a server's report. Returns `before` unchanged if the report is a duplicate or arrived out
 * of order.
 */
export function recordServerReport(
  before: TrackedReports,
  report: Report,
  seenAtMs: number,
): TrackedReports {
  const sequenced = recordReportSequence(before, report);
  if (sequenced === before) return before;
  const { server } = report;
  const settled = serializeStableFields(report);
  const hasChanged = before.settled[server] !== settled;
  const last = before.newest[server];
  const isRestarted = last !== undefined && last.report.bootId !== report.bootId;
  // A server learns how long to wait from its first assignment.
  const hasWaited = report.currentAssignment !== null && report.promiseLeftMs === null;
  const restarts = hasWaited ? 0 : (last?.restarts ?? 0) + Number(isRestarted);
  return {
    ...sequenced,
    newest: { ...before.newest, [server]: { report, seenAtMs, ...(restarts > 0 && { restarts }) } },
    settled: hasChanged ? { ...before.settled, [server]: settled } : before.settled,
    news: before.news + (hasChanged ? 1 : 0),
  };
}

/**
 * Records a report's sequence number. Numbers are tracked per boot ID, because reports do not
 * reveal which of two instance manager processes is newer. A delayed report from an old process is
 * therefore treated as the latest until the current process reports again.
 */
export function recordReportSequence(
  before: TrackedReports,
  { server, bootId, sequence }: Report,
): TrackedReports {
  const start = `${server} ${bootId}`;
  if (sequence <= (before.sequences[start] ?? 0)) return before;
  return { ...before, sequences: { ...before.sequences, [start]: sequence } };
}

/**
 * Whether a server's report changed only in durations and sizes, as it does every second under load.
 * Such a report is as readable as the one before.
 */
export function hasOnlyNewMeasurements(
  before: TrackedReports,
  after: TrackedReports,
  server: string,
): boolean {
  const [first, second] = [before, after].map(({ settled }) =>
    settled[server]?.replaceAll(/(Ms|Bytes)":[\d.]+/g, '$1":0'),
  );
  return first === second;
}

const VOLATILE_FIELDS = new Set([
  'activity',
  'freeBytes',
  'fullInMs',
  'promiseLeftMs',
  'pausedLeftMs',
  'forMs',
  'last',
  'waiting',
  'window',
  'remote',
  'tick',
  'writeDelayMs',
  'flushDelayMs',
  'replayDelayMs',
]);
const VOLATILE_SUFFIX = /([Ll]sn|AgeMs)$/;

/**
 * Serializes a report without the fields that change constantly, such as LSNs, free space, timers
 * and archiving progress.
 */
function serializeStableFields(report: Report): string {
  return JSON.stringify({ ...report, sequence: 0 }, (name, value: unknown) =>
    VOLATILE_FIELDS.has(name) || VOLATILE_SUFFIX.test(name) ? undefined : value,
  );
}
