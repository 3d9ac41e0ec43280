/** Measures how far an archive lags behind its server's WAL. */
import { compareLsn, type Lsn } from '../postgres/lsn';
import { type PostgresReport } from '../protocol';
import { type WalFile } from './wal-files';

/** The end of the WAL on disk. */
export interface WalEnd {
  readonly timeline: number;
  readonly lsn: Lsn;
}

/** The time at which a server's WAL was first observed to reach an LSN. */
export interface WalPositionSample {
  readonly lsn: Lsn;
  readonly atMs: number;
}

/** Above this many samples, every second sample is dropped. */
const SAMPLES_MAX = 64;

/**
 * Returns null if the position is unknown or the server is neither a primary nor a streaming
 * standby.
 */
export function reportedWalEnd(report: PostgresReport): WalEnd | null {
  if (report.state === 'primary') return { timeline: report.timeline, lsn: report.lsn };
  if (report.state !== 'standby' || report.receiver?.status !== 'streaming') return null;
  const { timeline, receivedLsn: lsn } = report;
  return lsn === null ? null : { timeline, lsn };
}

/**
 * Updates the samples of unarchived WAL, oldest first, with a new observation of the server and its
 * archive.
 */
export function updateUnarchivedSamples(
  before: readonly WalPositionSample[],
  { end, archivedLsn, nowMs }: { end: WalEnd | null; archivedLsn: Lsn | null; nowMs: number },
): readonly WalPositionSample[] {
  const last = before.at(-1);
  const isNew = end !== null && (last === undefined || compareLsn(end.lsn, last.lsn) > 0);
  const all = isNew ? [...before, { lsn: end.lsn, atMs: nowMs }] : before;
  const left = all.filter(({ lsn }) => archivedLsn === null || compareLsn(lsn, archivedLsn) > 0);
  return left.length > SAMPLES_MAX ? left.filter((_, index) => index % 2 === 0) : left;
}

/** The age of the oldest unarchived WAL, or 0 if everything is archived. */
export const archiveLagMs = ([oldest]: readonly WalPositionSample[], nowMs: number): number =>
  oldest === undefined ? 0 : Math.max(0, nowMs - oldest.atMs);

/**
 * Whether the copy of an open segment is obsolete now that a segment of `timeline` is stored. An
 * older timeline's copy is needed until the new history file is archived, because recovery cannot
 * find the new timeline without that file.
 */
export const isOpenSegmentObsolete = (
  begun: WalFile,
  timeline: number,
  has: (file: WalFile) => boolean,
): boolean => has(begun) || (begun.timeline < timeline && has({ kind: 'history', timeline }));
