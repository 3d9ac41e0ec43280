/**
 * Prevents two different WAL histories from being uploaded to one location. Clusters restored from
 * the same source under the same name have the same system identifier and timeline numbers, and may
 * even have identical history files. A cluster therefore writes only after it has found its
 * ownership marker in the store, or has verified that the newest WAL there is part of its own
 * history.
 */
import { createHash } from 'node:crypto';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { intersectSegmentInventories } from '../../core/backups/archive/inventory';
import { truncateFileHash } from '../../core/backups/archive/stored-files';
import {
  formatSegmentName,
  parseWalSegmentName,
  parseWalFileName,
  segmentNumberAtLsn,
  segmentNumberBeforeLsn,
  type WalSegment,
} from '../../core/backups/archive/wal-files';
import { filterSegmentsByTimelineHistory } from '../../core/backups/archive/lineage-segments';
import { OperatingError } from '../../core/base/errors';
import { offsetInSegment } from '../../core/postgres/lsn';
import { OPEN_SEGMENT_PREFIX, OWNER_MARKER_PREFIX } from '../../core/backups/off-site/items';
import { areVersionsInConflict } from '../../core/postgres/reserved-timeline';
import { findTimelineHistory, type TimelineHistory } from '../../core/postgres/timelines';
import { type WalArchiveReader } from '../archive/archive';
import { type WorkerRunContext } from '../workers/worker';
import { type OffSiteLocation } from './location';
import { type OpenSegmentUploader } from './open-upload';
import { type UploadContext } from '../../core/model/protocol/off-site-report';

export interface WalHistoryCheckInput {
  readonly location: OffSiteLocation;
  readonly open: Pick<OpenSegmentUploader, 'download'>;
  readonly archive: WalArchiveReader;
  /** The end of the cluster's WAL. */
  readonly end: WalEndPosition;
  /**
   * Reads this cluster's copy of a complete or open segment. Returns null if there is no such copy.
   */
  readonly readSegment: (name: string) => Promise<Buffer | null>;
  readonly work: WorkerRunContext;
  readonly succession: UploadContext['succession'];
}

/**
 * The result of comparing local and off-site WAL. It is `unknown` if the local WAL has expired or
 * the off-site copy cannot be decrypted.
 */
type Comparison = 'same' | 'different' | 'unknown';

/** Throws unless the WAL in the store belongs to this cluster's history. */
export async function assertSameWalHistory(check: WalHistoryCheckInput): Promise<void> {
  const { location, archive, end } = check;
  const { index, segmentBytes } = location;
  // Every restore starts a new timeline, so only the original cluster can be on timeline 1.
  const isOriginal = end.timeline === 1;
  requireSameTimelines(check);
  if (index.inventory.length + index.open.size + index.unreadable.size === 0) return;
  const lineage = findTimelineHistory(end.timeline, archive.histories());
  if (lineage === null) throw notArchived(`the history file for timeline ${end.timeline}`);
  const newest = newestSegment(location, lineage);
  const comparison = newest === undefined ? 'unknown' : await compare(newest, lineage, check);
  if (comparison === 'different' && newest !== undefined) {
    throw conflict(
      location,
      `WAL segment ${formatSegmentName(newest, segmentBytes)} differs from the local copy`,
    );
  }
  if (continuesLostCluster(check, newest)) return;
  // Version 0.2.0 wrote no ownership marker, so a location without a marker is accepted unless
  // there is evidence of a conflict.
  if (comparison === 'unknown' && !isOriginal && index.listIds(OWNER_MARKER_PREFIX).length > 0) {
    throw conflict(
      location,
      'could not verify that the newest WAL in the off-site store belongs to this cluster',
    );
  }
}

/** A restored cluster has not archived the WAL that it replayed from this location, so it cannot compare it. */
function continuesLostCluster(
  { succession, location, end }: WalHistoryCheckInput,
  newest: WalSegment | undefined,
): boolean {
  if (succession === undefined || newest === undefined || newest.timeline >= end.timeline) {
    return false;
  }
  const later = location.described.find(
    ({ startedAt }) => Date.parse(startedAt) > Date.parse(succession.lostAt ?? ''),
  );
  if (later === undefined) return true;
  const message = `could not continue ${location.base}: backup ${later.id} is later than bootstrap.restore.lostAt, so a different cluster may be using the location. If that cluster is gone for good, remove lostAt`;
  throw new OperatingError('refused', 'HistoryConflict', message);
}

function requireSameTimelines({ location, archive, end }: WalHistoryCheckInput): void {
  for (const entry of location.index.metadata) {
    const file = parseWalFileName(entry);
    if (file === null) continue;
    const own = archive.locate(file)?.stored.hash;
    const isForeign =
      own === undefined
        ? file.timeline > end.timeline
        : areVersionsInConflict([...location.index.hashes(entry), own]);
    if (isForeign) throw conflict(location, `file ${entry} does not match the local archive`);
  }
}

/**
 * Returns the newest complete or open WAL segment in the store that belongs to the given timeline
 * history.
 */
function newestSegment(
  { index, segmentBytes }: OffSiteLocation,
  lineage: TimelineHistory,
): WalSegment | undefined {
  const complete = intersectSegmentInventories(
    filterSegmentsByTimelineHistory(lineage, segmentBytes),
    index.inventory,
  ).map(({ timeline, to }) => ({ timeline, number: to }));
  const open = [...index.open]
    .flatMap(
      (entry) => parseWalSegmentName(entry.slice(OPEN_SEGMENT_PREFIX.length), segmentBytes) ?? [],
    )
    .filter(
      ({ timeline, number }) =>
        timeline === lineage.timeline ||
        lineage.history.some(
          (left) =>
            left.timeline === timeline &&
            number <= segmentNumberBeforeLsn(left.endLsn, segmentBytes),
        ),
    );
  return [...complete, ...open]
    .toSorted((a, b) => a.timeline - b.timeline || a.number - b.number)
    .at(-1);
}

async function compare(
  segment: WalSegment,
  lineage: TimelineHistory,
  check: WalHistoryCheckInput,
): Promise<Comparison> {
  const { location, end, readSegment } = check;
  const { index, segmentBytes } = location;
  const { number } = segment;
  if (number > segmentNumberAtLsn(end.lsn, segmentBytes)) return 'different';
  const name = formatSegmentName(segment, segmentBytes);
  // If the timeline switched within this segment, the new timeline's file contains the WAL that
  // precedes the switch.
  const { timeline } =
    filterSegmentsByTimelineHistory(lineage, segmentBytes).find(({ to }) => number <= to) ??
    segment;
  const own = await readSegment(formatSegmentName({ timeline, number }, segmentBytes));
  if (own === null) {
    if (number < segmentNumberBeforeLsn(end.lsn, segmentBytes)) return 'unknown';
    throw notArchived(`segment ${name}`);
  }
  if (index.readable(name) !== undefined) {
    const hash = truncateFileHash(createHash('sha256').update(own).digest('hex'));
    return index.hashes(name).has(hash) ? 'same' : 'different';
  }
  const left = lineage.history.find((each) => each.timeline === segment.timeline);
  const commonBytes =
    left === undefined
      ? segmentBytes
      : Math.max(0, offsetInSegment(left.endLsn, number, segmentBytes));
  const writtenBytes = Math.max(0, offsetInSegment(end.lsn, number, segmentBytes));
  return await compareOpen(name, { own, commonBytes, writtenBytes }, check);
}

interface OwnSegment {
  readonly own: Buffer;
  /** Stored WAL beyond this offset was abandoned by a timeline switch. */
  readonly commonBytes: number;
  /** The cluster has not written beyond this offset. */
  readonly writtenBytes: number;
}

async function compareOpen(
  name: string,
  { own, commonBytes, writtenBytes }: OwnSegment,
  { location, open, work }: WalHistoryCheckInput,
): Promise<Comparison> {
  let result: Comparison = 'unknown';
  for (const run of location.index.runs(OPEN_SEGMENT_PREFIX + name)) {
    const stored = (await open.download(run, work))?.subarray(0, commonBytes);
    if (stored === undefined || stored.length === 0) continue;
    const length = Math.min(stored.length, own.length);
    if (stored.length > writtenBytes || stored.compare(own, 0, length, 0, length) !== 0) {
      return 'different';
    }
    if (own.length < stored.length) throw notArchived(`the end of WAL segment ${name}`);
    result = 'same';
  }
  return result;
}

const conflict = ({ base }: OffSiteLocation, detail: string): OperatingError =>
  new OperatingError(
    'refused',
    'HistoryConflict',
    `could not upload to ${base}: the location contains a different WAL history, from an earlier cluster with the same name or from before a rollback (${detail}). ` +
      'It may contain commits that this cluster lacks. To resume uploads, set a different prefix or volume in archive.remote',
  );

const notArchived = (what: string): OperatingError =>
  new OperatingError(
    'transient',
    'NotVerified',
    `could not verify that the off-site WAL belongs to this cluster: ${what} is not in the local archive yet`,
  );
