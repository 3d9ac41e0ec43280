/** Measures how far an archive lags behind its server's WAL. */
import { type Lsn } from '../../postgres/lsn';
import { hasReached } from '../../postgres/position';
import { type PostgresReport } from '../../model/protocol';
import { type WalFile } from './wal-files';

/** The position at which the WAL on disk ends. */
export interface WalEndPosition {
  readonly timeline: number;
  readonly lsn: Lsn;
}

/** The time at which a server's WAL was first observed to reach an LSN. */
export interface WalPositionSample extends WalEndPosition {
  readonly atMs: number;
}

/** Maximum number of samples. When the limit is exceeded, every other sample is dropped. */
const MAX_SAMPLES = 64;

/**
 * Returns the end of a server's WAL according to its report. Returns null if the position is
 * unknown or the server is neither a primary nor a streaming standby.
 */
export function getReportedWalEndPosition(report: PostgresReport): WalEndPosition | null {
  if (report.state === 'primary') return { timeline: report.timeline, lsn: report.lsn };
  if (report.state !== 'standby' || report.receiver?.status !== 'streaming') return null;
  const { timeline, receivedLsn: lsn } = report;
  return lsn === null || report.isRefilling === true ? null : { timeline, lsn };
}

/**
 * Appends a sample if the server's WAL has advanced, and drops the samples whose LSN has been
 * archived. The result is ordered oldest first.
 */
export function updateUnarchivedWalSamples(
  before: readonly WalPositionSample[],
  {
    end,
    archived,
    nowMs,
  }: { end: WalEndPosition | null; archived: WalEndPosition | null; nowMs: number },
): readonly WalPositionSample[] {
  const last = before.at(-1) ?? null;
  const isNew = end !== null && !hasReached(last, end, { diverged: false, unknown: false });
  const all = isNew ? [...before, { ...end, atMs: nowMs }] : before;
  const unarchived = all.filter(
    (sample) => !hasReached(archived, sample, { diverged: false, unknown: false }),
  );
  return unarchived.length > MAX_SAMPLES
    ? unarchived.filter((_, index) => index % 2 === 0)
    : unarchived;
}

/** The age of the oldest unarchived WAL, or 0 if everything is archived. */
export const archiveLagMs = ([oldest]: readonly WalPositionSample[], nowMs: number): number =>
  oldest === undefined ? 0 : Math.max(0, nowMs - oldest.atMs);

/**
 * Whether the archived copy of an open segment (a segment that PostgreSQL was still writing) can be
 * deleted. This is true once the complete segment is archived, or if `timeline` is newer than the
 * segment's timeline and its history file is archived. Recovery cannot find the new timeline
 * without that file.
 */
export const isOpenSegmentObsolete = (
  openSegment: WalFile,
  timeline: number,
  has: (file: WalFile) => boolean,
): boolean =>
  has(openSegment) || (openSegment.timeline < timeline && has({ kind: 'history', timeline }));
