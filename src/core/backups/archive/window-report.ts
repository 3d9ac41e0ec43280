/** A compact form of the recovery window for server reports, with gaps described as text. */
import { byTimelineThenLsn, hasReached, positionAt } from '../../postgres/position';
import { type TimelineHistoryFiles, newestTimelineHistory } from '../../postgres/timelines';
import { type ArchiveContents, withOpenSegments } from './backups';
import { type WalEndPosition } from './archive-lag';
import { describeSegmentRange } from './inventory';
import { type RecoveryWindowReport, type SegmentRange } from '../../model/types/archive';
import { segmentNumberBeforeLsn } from './wal-files';
import { computeRecoveryWindow, type RecoveryWindow, type RecoveryWindowGap } from './window';

/** Maximum number of gaps to describe individually. Any further gaps are only counted. */
const MAX_GAPS_DESCRIBED = 3;

/** Summarizes the recovery window for a target timeline. */
export function buildRecoveryWindowReport(
  contents: ArchiveContents,
  histories: TimelineHistoryFiles,
  timeline: number,
): RecoveryWindowReport {
  const window = computeRecoveryWindow(contents, histories, timeline);
  const { earliest, latestLsn, backups } = window;
  if (earliest === null || latestLsn === null) {
    const newest = backups.at(-1);
    const because = newest?.kind === 'unusable' ? newest.because : 'there is no base backup';
    return { timeline, points: null, because, isDisturbed: newest !== undefined };
  }
  const { segmentBytes } = contents;
  const gaps = window.gaps.filter((gap) => !isOpenSegmentGap(gap, segmentBytes));
  const because = describeGaps({ ...window, gaps }, segmentBytes);
  return {
    timeline,
    points: {
      earliest: { lsn: earliest.lsn, at: timeText(earliest.atMs) },
      // Leave the time unknown. The timestamp of a backup or WAL file would be misleading, because
      // the file may have been written long after the last commit that it contains.
      latest: { lsn: latestLsn, at: null },
    },
    because,
    // Ignore a gap at the end of the window, because the missing WAL may still be archived. Such a
    // gap is reported as an archiving problem instead.
    isDisturbed: window.missingSegments !== null || gaps.some(({ isAtEnd }) => !isAtEnd),
  };
}

/**
 * Summarizes the window of the newest timeline. `end` is the position up to which the open segment is
 * archived. That segment is left out while earlier ones are still on their way into the archive.
 */
export function buildCurrentWindowReport(
  contents: ArchiveContents,
  histories: TimelineHistoryFiles,
  end: (WalEndPosition & { readonly at?: string }) | null,
): RecoveryWindowReport {
  const { timeline } = newestTimelineHistory(histories);
  if (end?.timeline === timeline) {
    const report = buildRecoveryWindowReport(
      { ...contents, ...withOpenSegments(contents, [end]) },
      histories,
      timeline,
    );
    const { points } = report;
    const complete = report.isDisturbed
      ? buildRecoveryWindowReport(contents, histories, timeline)
      : report;
    if (
      points !== null &&
      hasReached(positionAt(report, points.latest.lsn), end, { diverged: false, unknown: false })
    ) {
      const latest = { ...points.latest, at: end.at ?? null };
      return {
        ...report,
        isDisturbed: report.isDisturbed && complete.isDisturbed,
        points: { ...points, latest },
      };
    }
  }
  return buildRecoveryWindowReport(contents, histories, timeline);
}

/**
 * Whether the gap consists only of the segment in which a backup ended, with no later WAL in the
 * archive. That segment will be archived once it is full.
 */
const isOpenSegmentGap = (
  { isAtEnd, missingSegments, toLsn }: RecoveryWindowGap,
  segmentBytes: number,
): boolean => isAtEnd && missingSegments.from === segmentNumberBeforeLsn(toLsn, segmentBytes);

const timeText = (ms: number): string => new Date(ms).toISOString();

function describeGaps(
  { gaps, missingSegments }: RecoveryWindow,
  segmentBytes: number,
): string | null {
  const missing = (range: SegmentRange): string =>
    `missing: ${describeSegmentRange(range, segmentBytes)}`;
  const descriptions = gaps.map(
    ({ fromLsn, toLsn, missingSegments: range }) =>
      `cannot recover to a point between ${fromLsn} and ${toLsn} (${missing(range)})`,
  );
  if (missingSegments !== null) {
    descriptions.push(
      `cannot recover beyond a gap in the archived WAL (${missing(missingSegments)})`,
    );
  }
  if (descriptions.length === 0) return null;
  const recent = descriptions.slice(-MAX_GAPS_DESCRIBED).join('; ');
  return descriptions.length > MAX_GAPS_DESCRIBED
    ? `the archived WAL has ${descriptions.length} gaps. Most recent gaps: ${recent}`
    : recent;
}

/**
 * Selects the recovery window on the highest timeline. Ties are broken in favour of windows without
 * gaps, then by the highest end LSN.
 */
export function selectBestRecoveryWindow(
  windows: readonly RecoveryWindowReport[],
): RecoveryWindowReport | null {
  const [best] = windows.toSorted(
    (a, b) =>
      b.timeline - a.timeline ||
      Number(a.points === null) - Number(b.points === null) ||
      Number(a.isDisturbed) - Number(b.isDisturbed) ||
      Number(a.because !== null) - Number(b.because !== null) ||
      byTimelineThenLsn(
        positionAt(b, b.points?.latest.lsn ?? '0/0'),
        positionAt(a, a.points?.latest.lsn ?? '0/0'),
      ),
  );
  return best ?? null;
}
