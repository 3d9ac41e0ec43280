/**
 * Determines the latest point on the cluster's timeline that can be recovered using only the
 * off-site store.
 */
import { isUsableBackup, computeReplayRanges, type BaseBackup } from '../archive/backups';
import { describeSegmentRange } from '../archive/inventory';
import { type SegmentRange } from '../archive/types';
import {
  formatSegmentName,
  parseWalSegmentName,
  segmentNumberAtLsn,
  segmentStartLsn,
} from '../archive/wal-files';
import { isSegmentInTimelineHistory } from '../archive/lineage-segments';
import { compareLsn, formatLsn, maxLsn, lsnToBytes, type Lsn } from '../postgres/lsn';
import {
  timelineHistoryFileName,
  findTimelineHistory,
  type TimelineHistoryFiles,
  type TimelineHistory,
} from '../replication/timelines';
import { describeCorruptObjects } from './damage';
import { BACKUPS_PREFIX, OPEN_SEGMENT_PREFIX } from './items';
import { type UploadPart, formatPartName } from './parts';
import { isUploadReplaced } from './replacements';
import { type RestoreBlocker } from './report';
import { getUploadPart, type FileUpload, type OffSiteStoreIndex } from './store-index';

export interface OffSiteStoreContents {
  readonly index: OffSiteStoreIndex;
  readonly segmentBytes: number;
  /** The backups that are complete and readable in the store. */
  readonly backups: readonly BaseBackup[];
  /** All backups whose `backup.json` is in the store, even if their data is incomplete. */
  readonly described: readonly BaseBackup[];
  /** Returns how many bytes of WAL are known to be stored in the given open-segment upload. */
  readonly openBytes: (run: FileUpload) => number;
}

export type OffSiteCoverage =
  | { readonly obstacle: RestoreBlocker }
  | { readonly obstacle: null; readonly lineage: TimelineHistory; readonly lsn: Lsn };

const blocked = (reason: RestoreBlocker['reason'], message: string): OffSiteCoverage => ({
  obstacle: { reason, message },
});

export function computeOffSiteCoverage(
  store: OffSiteStoreContents,
  timeline: number,
  histories: TimelineHistoryFiles,
): OffSiteCoverage {
  const coverage = intactCoverage(store, timeline, histories);
  const { obstacle } = coverage;
  if (
    obstacle === null ||
    obstacle.reason === 'NotVerified' ||
    obstacle.reason === 'HistoryConflict'
  ) {
    return coverage;
  }
  const damaged = findCorruptObjects(store);
  if (damaged.length === 0) return coverage;
  return blocked('RemoteDamaged', `${describeCorruptObjects(damaged)} (${obstacle.message})`);
}

/** The damaged objects that have no intact replacement. */
export function findCorruptParts(store: OffSiteStoreContents): readonly UploadPart[] {
  const { index } = store;
  return [
    ...[...index.damaged].flatMap((entry) => index.runs(entry)),
    ...[...index.open].flatMap((entry) => damagedOpenRuns(store, entry)),
  ].flatMap((run) => (run.damagedPart === null ? [] : getUploadPart(run, run.damagedPart)));
}

export const findCorruptObjects = (store: OffSiteStoreContents): readonly string[] =>
  findCorruptParts(store).map((part) => formatPartName(part));

function damagedOpenRuns(
  { index, openBytes }: OffSiteStoreContents,
  entry: string,
): readonly FileUpload[] {
  const runs = index.open.has(entry) ? index.runs(entry) : [];
  const bytes = Math.max(0, ...runs.map(openBytes));
  // A restore can tell from its last part whether an upload with a gap has later WAL.
  return runs.filter(
    (run) =>
      (run.damagedPart !== null || run.key === 'unreadable') &&
      !isUploadReplaced(run, bytes, index.metadata),
  );
}

function intactCoverage(
  store: OffSiteStoreContents,
  timeline: number,
  histories: TimelineHistoryFiles,
): OffSiteCoverage {
  const { index, segmentBytes, backups } = store;
  if (backups.length === 0) {
    const unreadable = index
      .listIds(BACKUPS_PREFIX)
      .findLast((id) => index.unreadable.has(BACKUPS_PREFIX + id));
    return unreadable === undefined
      ? blocked('NoBackup', 'the store contains no complete base backup')
      : blocked(
          'RemoteKeyMissing',
          `could not decrypt backup ${unreadable} with any key in the off-site secret`,
        );
  }
  const lineage = findTimelineHistory(timeline, histories);
  const history = timelineHistoryFileName(timeline);
  if (lineage === null || (timeline > 1 && index.readable(history) === undefined)) {
    return blocked('HistoryMissing', `timeline history file ${history} is missing or unreadable`);
  }
  const foreign = [...index.metadata].find(
    (entry) => entry.endsWith('.history') && (entry > history || index.hashes(entry).size > 1),
  );
  if (foreign !== undefined) {
    const message = `${foreign} in the store does not match the cluster's timeline ${timeline}. The store may contain commits that this cluster lacks, for example after a rollback of the Swarm, so do not delete it`;
    return blocked('HistoryConflict', message);
  }
  const contents = { segmentBytes, backups, inventory: index.inventory };
  const newest = computeReplayRanges(contents, lineage).findLast(isUsableBackup);
  if (newest === undefined) {
    return blocked('NoBackup', `no backup in the store can be recovered to timeline ${timeline}`);
  }
  return newest.missingSegments === null
    ? withOpenSegment(store, lineage, newest.untilLsn)
    : missing(newest.missingSegments, segmentBytes);
}

const missing = (hole: SegmentRange, segmentBytes: number): OffSiteCoverage =>
  blocked('WalMissing', `the store is missing ${describeSegmentRange(hole, segmentBytes)}`);

/**
 * Extends the recoverable range into the open segment, provided that it directly follows the last
 * complete segment.
 */
function withOpenSegment(
  store: OffSiteStoreContents,
  lineage: TimelineHistory,
  endLsn: Lsn,
): OffSiteCoverage {
  const { index, segmentBytes, openBytes } = store;
  const next = segmentNumberAtLsn(endLsn, segmentBytes);
  let bytes = 0;
  for (const entry of index.open) {
    const segment = parseWalSegmentName(entry.slice(OPEN_SEGMENT_PREFIX.length), segmentBytes);
    if (segment === null || !isSegmentInTimelineHistory(segment, lineage, segmentBytes)) continue;
    if (segment.number > next) {
      const name = formatSegmentName(segment, segmentBytes);
      return blocked(
        'WalMissing',
        `the store is missing WAL between ${endLsn} and segment ${name}`,
      );
    }
    if (segment.number === next) bytes = Math.max(...index.runs(entry).map(openBytes));
  }
  const openLsn = formatLsn(lsnToBytes(segmentStartLsn(next, segmentBytes)) + BigInt(bytes));
  const lsn = maxLsn([endLsn, openLsn]) ?? endLsn;
  const name = formatSegmentName({ timeline: lineage.timeline, number: next }, segmentBytes);
  if (isDamaged(index, name) || damagedOpenRuns(store, OPEN_SEGMENT_PREFIX + name).length > 0) {
    return blocked('WalMissing', `segment ${name} is incomplete or unreadable`);
  }
  return hasLaterWal(store, lineage, lsn)
    ? blocked(
        'NotVerified',
        `WAL after ${lsn} on timeline ${lineage.timeline} has not been uploaded yet`,
      )
    : { obstacle: null, lineage, lsn };
}

/** Whether the named segment was uploaded but can no longer be read. */
function isDamaged(index: OffSiteStoreIndex, name: string): boolean {
  if (index.readable(name) === undefined && index.runs(name).some(({ last }) => last !== null)) {
    return true;
  }
  const open = index.open.has(OPEN_SEGMENT_PREFIX + name)
    ? index.runs(OPEN_SEGMENT_PREFIX + name)
    : [];
  const isBroken = ({ key, partsAfterGap }: FileUpload): boolean =>
    key === 'unreadable' || (partsAfterGap?.size ?? 0) > 0;
  return index.hashes(name).size > 1 || (open.length > 0 && open.every(isBroken));
}

/**
 * Whether a history file or a backup proves that WAL was written after `lsn`. If so, a restore to
 * the latest point would be rejected as incomplete.
 */
function hasLaterWal(
  { described }: OffSiteStoreContents,
  lineage: TimelineHistory,
  lsn: Lsn,
): boolean {
  return (
    compareLsn(lsn, lineage.history.at(-1)?.endLsn ?? '0/0') <= 0 ||
    described.some(
      ({ timeline, stopLsn }) => timeline === lineage.timeline && compareLsn(stopLsn, lsn) > 0,
    )
  );
}
