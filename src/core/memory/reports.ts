/** The newest report of each instance, and which of them are news. */
import { type SeenReport } from '../observation';
import { type Report } from '../protocol';

export interface Reports {
  /** By server. */
  readonly newest: Readonly<Record<string, SeenReport>>;
  /** The newest sequence number of each start of an instance manager, by server and boot id. */
  readonly sequences: Readonly<Record<string, number>>;
  /** What of the newest does not move all the time: comparing every report is dear enough. */
  readonly settled: Readonly<Record<string, string>>;
  /** So many reports had more to say than positions. */
  readonly news: number;
}

export const NO_REPORTS: Reports = { newest: {}, sequences: {}, settled: {}, news: 0 };

/** The same book when the report is played again, or was overtaken. */
export function withReport(before: Reports, report: Report, seenAtMs: number): Reports {
  const book = withSequence(before, report);
  if (book === before) return before;
  const { server } = report;
  const settled = withoutPositions(report);
  const isNews = before.settled[server] !== settled;
  return {
    ...book,
    newest: { ...before.newest, [server]: { report, seenAtMs } },
    settled: isNews ? { ...before.settled, [server]: settled } : before.settled,
    news: before.news + (isNews ? 1 : 0),
  };
}

/**
 * Which of two starts is the later one nobody can tell from one report: one that was long on its way is
 * taken for the newest until the other, which goes on, is heard again.
 */
export function withSequence(before: Reports, { server, bootId, sequence }: Report): Reports {
  const start = `${server} ${bootId}`;
  if (sequence <= (before.sequences[start] ?? 0)) return before;
  return { ...before, sequences: { ...before.sequences, [start]: sequence } };
}

const MOVING: readonly string[] = [
  'freeBytes',
  'fullInMs',
  'promiseLeftMs',
  'pausedLeftMs',
  'forMs',
  'last',
  'waiting',
  'window',
  'remote',
  'writeDelayMs',
  'flushDelayMs',
  'replayDelayMs',
];

/** Positions of a steady cluster move all the time, and so do what is free, left, and archived. */
function withoutPositions(report: Report): string {
  return JSON.stringify({ ...report, sequence: 0 }, (name, value: unknown) =>
    name.toLowerCase().endsWith('lsn') || name.endsWith('AgeMs') || MOVING.includes(name)
      ? undefined
      : value,
  );
}
