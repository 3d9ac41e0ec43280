/**
 * Determines the latest point on the cluster's timeline that can be recovered using only the
 * off-site store.
 */
import { type BaseBackup, withOpenSegments } from '../archive/backups';
import { chooseBackup } from '../archive/choose-backup';
import { describeSegmentRange } from '../archive/inventory';
import {
  formatSegmentName,
  parseWalSegmentName,
  segmentNumberAtLsn,
  segmentStartLsn,
  type WalSegment,
} from '../archive/wal-files';
import { isSegmentInTimelineHistory } from '../archive/lineage-segments';
import { advanceLsn, type Lsn } from '../../postgres/lsn';
import { areVersionsInConflict } from '../../postgres/reserved-timeline';
import {
  timelineHistoryFileName,
  findTimelineHistory,
  type TimelineHistoryFiles,
  type TimelineHistory,
} from '../../postgres/timelines';
import { findUnreachableWalPosition } from '../restore/later-wal';
import { DRILL_RECOVERY_TARGET } from '../restore/scratch-restore';
import { describeCorruptObjects } from './damage';
import { BACKUPS_PREFIX, OPEN_SEGMENT_PREFIX } from './items';
import { type UploadPart, formatPartName } from './parts';
import { isUploadReplaced } from './replacements';
import { type RestoreBlocker } from '../../model/protocol/off-site-report';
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
  const { index, backups } = store;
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
    (entry) =>
      entry.endsWith('.history') && (entry > history || areVersionsInConflict(index.hashes(entry))),
  );
  if (foreign !== undefined) {
    const message = `${foreign} in the store does not match the cluster's timeline ${timeline}. The store may contain commits that this cluster lacks, for example after a rollback of the Swarm, so do not delete it`;
    return blocked('HistoryConflict', message);
  }
  return planLatestRestore(store, lineage);
}

/** Plans a restore to `latest` with the functions that such a restore uses. */
function planLatestRestore(store: OffSiteStoreContents, lineage: TimelineHistory): OffSiteCoverage {
  const { index, segmentBytes, backups, described } = store;
  const { timeline } = lineage;
  const open = listOpenEnds(store, lineage);
  const archive = {
    ...withOpenSegments(
      { segmentBytes, inventory: index.inventory },
      open.filter(({ bytes }) => bytes > 0),
    ),
    backups,
    histories: { [timeline]: lineage.history },
    evidence: described.map((each) => ({
      timeline: each.timeline,
      lsn: each.stopLsn,
      description: each.id,
    })),
  };
  const request = { target: { ...DRILL_RECOVERY_TARGET, timeline }, backup: null };
  const choice = chooseBackup(request, archive);
  if (choice.kind === 'refused') {
    return blocked('NoBackup', `no backup in the store can be recovered to timeline ${timeline}`);
  }
  const { untilLsn: lsn, missingSegments } = choice.replayRange;
  if (missingSegments !== null) {
    return blocked(
      'WalMissing',
      `the store is missing ${describeSegmentRange(missingSegments, segmentBytes)}`,
    );
  }
  const next = segmentNumberAtLsn(lsn, segmentBytes);
  const name = formatSegmentName({ timeline, number: next }, segmentBytes);
  if (
    isDamaged(index, name) ||
    damagedOpenRuns(store, OPEN_SEGMENT_PREFIX + name).length > 0 ||
    open.some(({ number }) => number > next)
  ) {
    return blocked('WalMissing', `segment ${name} is incomplete or unreadable`);
  }
  return findUnreachableWalPosition(request, choice, archive) === null
    ? { obstacle: null, lineage, lsn }
    : blocked('NotVerified', `WAL after ${lsn} on timeline ${timeline} has not been uploaded yet`);
}

function listOpenEnds(
  { index, segmentBytes, openBytes }: OffSiteStoreContents,
  lineage: TimelineHistory,
): readonly (WalSegment & { readonly lsn: Lsn; readonly bytes: number })[] {
  return [...index.open].flatMap((entry) => {
    const segment = parseWalSegmentName(entry.slice(OPEN_SEGMENT_PREFIX.length), segmentBytes);
    if (segment === null || !isSegmentInTimelineHistory(segment, lineage, segmentBytes)) return [];
    const bytes = Math.max(0, ...index.runs(entry).map(openBytes));
    return {
      ...segment,
      bytes,
      lsn: advanceLsn(segmentStartLsn(segment.number, segmentBytes), bytes),
    };
  });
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
