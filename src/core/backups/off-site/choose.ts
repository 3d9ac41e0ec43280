/**
 * Chooses the database system, the backups and the WAL that a restore downloads from the off-site
 * store.
 */
import { resolveBackupChain, type BaseBackup } from '../archive/backups';
import { type WalEndPosition } from '../archive/archive-lag';
import { chooseBackup, resolveTargetTimeline, type RestoreRequest } from '../archive/choose-backup';
import {
  containsSegment,
  filterSegmentsFrom,
  intersectSegmentInventories,
} from '../archive/inventory';
import { formatWalFileName, segmentNumberAtLsn, type WalSegment } from '../archive/wal-files';
import { filterSegmentsByTimelineHistory } from '../archive/lineage-segments';
import { RESERVED_HISTORY_HASH } from '../../postgres/reserved-timeline';
import {
  findTimelineHistory,
  timelineRanges,
  type TimelineHistoryFiles,
} from '../../postgres/timelines';
import {
  incompleteRestoreReason,
  type SelectedBackup,
  type ArchiveWithKnownPositions,
} from '../restore/later-wal';
import {
  toRestorableArchive,
  listAvailableBackups,
  listStoredBackupIds,
  isRemoteFileAvailable,
  iterateRemoteOpenSegments,
  iterateRemoteWalFiles,
  type RemoteDatabaseArchive,
  type RemoteWalFile,
} from './stored-database';
import {
  chooseSystemByHistory,
  describeSystemWithoutBackup,
  parseSystemChanges,
  type ArchivedSystem,
} from '../earlier-systems/history';
import { BACKUPS_PREFIX, SYSTEM_CHANGE_PREFIX } from './items';
import { type Reason } from '../../base/reasons';

export interface DownloadPlanFailure {
  readonly code: Reason;
  readonly because: string;
}

export interface DownloadPlan {
  /** Backup IDs, including the parents of incremental backups. */
  readonly backups: readonly string[];
  /** The names under which the complete WAL segments are stored, in replay order. */
  readonly segments: readonly string[];
  readonly end: WalEndPosition;
  readonly histories: TimelineHistoryFiles;
}

/**
 * The maximum number of backups that an error message lists for each database system. Messages must
 * be short because they are stored in the state record.
 */
const MAX_LISTED_BACKUPS = 3;

/**
 * Chooses the database system to restore. If the cluster was upgraded or recreated, the store holds
 * several database systems under one cluster name, each with its own system identifier.
 */
export function chooseDatabaseSystemToRestore<Database extends RemoteDatabaseArchive>(
  request: RestoreRequest,
  databases: readonly Database[],
): Database | DownloadPlanFailure {
  const { backup } = request;
  const [chosen, ...others] = databases.filter((each) =>
    listAvailableBackups(each).some(({ id }) => id === (backup ?? id)),
  );
  const contents = databases.map(describeDatabase).join('; ');
  if (chosen === undefined) {
    const what = backup === null ? 'a restorable backup' : `a restorable backup with ID ${backup}`;
    const hint = contents || 'check the location, including any `prefix`, and the cluster name';
    const code = databases.some(hasUnreadableBackup) ? 'SourceUnreadable' : 'SourceEmpty';
    return { code, because: `could not find ${what} for the source cluster: ${hint}` };
  }
  const current = chooseSystemByHistory(request, databases.map(summarizeSystem));
  if (current !== null) {
    const found = [chosen, ...others].find(({ systemIdentifier }) => systemIdentifier === current);
    return (
      found ?? { code: 'SourceAmbiguous', because: describeSystemWithoutBackup(current, contents) }
    );
  }
  // Reject the choice if another database system has a newer backup. Otherwise, a key file that
  // decrypts only old backups would silently restore an earlier, deleted cluster with the same
  // name.
  const newest = ({ items }: RemoteDatabaseArchive): string =>
    listStoredBackupIds(items).at(-1) ?? '';
  const isOutdated = backup === null && databases.some((each) => newest(each) > newest(chosen));
  if (others.length === 0 && !isOutdated) return chosen;
  return {
    code: 'SourceAmbiguous',
    because:
      `the store holds backups of ${databases.length} databases: ${contents}. Specify a backup in ` +
      'spec.bootstrap.restore.backup. Recreating the cluster adds a database, as does a major upgrade',
  };
}

const summarizeSystem = ({ systemIdentifier, items }: RemoteDatabaseArchive): ArchivedSystem => ({
  systemIdentifier,
  newestTimeline: Math.max(
    0,
    ...[...iterateRemoteWalFiles(items, ({ file }) => file.kind === 'history')].map(
      ({ file }) => file.timeline,
    ),
  ),
  newestBackup: listStoredBackupIds(items).at(-1),
  changes: parseSystemChanges(
    [...items.keys()].flatMap((item) =>
      item.startsWith(SYSTEM_CHANGE_PREFIX) ? item.slice(SYSTEM_CHANGE_PREFIX.length) : [],
    ),
  ),
});

const hasUnreadableBackup = ({ unreadable }: RemoteDatabaseArchive): boolean => unreadable.size > 0;

function describeDatabase(database: RemoteDatabaseArchive): string {
  const newest = listAvailableBackups(database)
    .slice(-MAX_LISTED_BACKUPS)
    .map(({ id, stoppedAtMs }) => `${id} (${new Date(stoppedAtMs).toISOString()})`);
  const backups = newest.join(', ') || 'no usable backup';
  const version = database.backups.at(-1)?.postgresVersion;
  const suffix = newest.length === 0 ? '' : ` of PostgreSQL ${version ?? ''}`;
  return `database ${database.systemIdentifier} has ${backups}${suffix}${describeUnreadable(database)}`;
}

export function describeUnreadable({ unreadable }: RemoteDatabaseArchive): string {
  const [first] = unreadable.values();
  return first === undefined ? '' : ` (unreadable items: ${unreadable.size}; ${first})`;
}

/**
 * Returns the open (partially written) segments that recovery may need because their complete
 * versions are unavailable.
 */
export function selectOpenWalSegments(
  request: RestoreRequest,
  database: RemoteDatabaseArchive,
): readonly string[] {
  const archive = toRestorableArchive({ ...database, openBytes: new Map() });
  const { inventory, segmentBytes } = archive;
  const lineage = findTimelineHistory(resolveTargetTimeline(request, archive), archive.histories);
  if (lineage === null) return [];
  const complete = intersectSegmentInventories(
    filterSegmentsByTimelineHistory(lineage, segmentBytes),
    inventory,
  );
  const timelines = new Set(timelineRanges(lineage).map(({ timeline }) => timeline));
  const first = Math.min(
    ...archive.backups.map(({ startLsn }) => segmentNumberAtLsn(startLsn, segmentBytes)),
  );
  const isLacking = ({ timeline, number }: WalSegment): boolean =>
    timelines.has(timeline) && !complete.some(({ from, to }) => from <= number && number <= to);
  // The first segment of a later timeline may have the last records of this one.
  return [...iterateRemoteOpenSegments(database.items)]
    .filter((open) => open.number >= first && !containsSegment(inventory, open))
    .filter((open) => open.timeline > lineage.timeline || isLacking(open))
    .map(({ item }) => item);
}

/**
 * Plans which backups and WAL segments to download. `started` lists the backups that an earlier
 * attempt downloaded fully or in part. A target time must have been replaced with a position.
 */
export function planDownload(
  request: RestoreRequest,
  database: RemoteDatabaseArchive,
  started: readonly string[] = [],
): DownloadPlan | DownloadPlanFailure {
  const archive = toRestorableArchive(database);
  const { kind } = request.target.point;
  const best = chooseBackup(request, archive);
  if (best.kind === 'refused') {
    const problem = database.unreadable.get(BACKUPS_PREFIX + (request.backup ?? ''));
    const because =
      problem === undefined
        ? best.because + describeUnreadable(database)
        : `backup ${request.backup ?? ''} is damaged or cannot be decrypted: ${problem}`;
    return { code: 'TargetUnreachable', because };
  }
  const choice = preferStarted(request, best, archive, started);
  const hasLaterWal = ({ stopLsn }: BaseBackup): boolean =>
    (choice.wal.segments[0]?.from ?? 0) <= segmentNumberAtLsn(stopLsn, archive.segmentBytes);
  const candidates = [choice.backup, ...choice.fallbacks.filter(hasLaterWal)];
  const first = Math.min(
    ...candidates.map((b) => segmentNumberAtLsn(b.startLsn, archive.segmentBytes)),
  );
  const needed = kind === 'immediate' ? [] : filterSegmentsFrom(choice.wal.segments, first);
  const isRelevant = ({ item, segment }: RemoteWalFile): boolean =>
    isRemoteFileAvailable(database, item) && (segment === null || containsSegment(needed, segment));
  const available = [...iterateRemoteWalFiles(database.items, isRelevant)];
  const segments = available.filter(({ segment }) => segment !== null);
  // If the user chose a backup, ignore conflicting history files for timelines older than that
  // backup.
  const since = request.backup === null ? 0 : choice.backup.timeline;
  const ancestors = findTimelineHistory(choice.timeline, archive.histories)?.history ?? [];
  const timelines = [...ancestors, choice].map((each) => each.timeline).filter((t) => t >= since);
  const histories = available.filter(
    ({ file, hash }) =>
      file.kind === 'history' &&
      timelines.includes(file.timeline) &&
      hash !== RESERVED_HISTORY_HASH,
  );
  const conflict = findConflict([...histories, ...segments]);
  if (conflict !== null) return conflict;
  const because = kind === 'latest' ? incompleteRestoreReason(request, choice, archive) : null;
  if (because !== null) return { code: 'WalMissing', because };
  const chains = candidates.flatMap((backup) => resolveBackupChain(backup, archive.backups).chain);
  // Deduplicate segments that were uploaded with several compression methods.
  const unique = new Map(segments.map(({ file, item }) => [formatWalFileName(file), item]));
  return {
    backups: [...new Set(chains.map(({ id }) => id))],
    segments: [...unique.values()].toSorted(),
    end: { timeline: choice.timeline, lsn: choice.replayRange.untilLsn },
    histories: archive.histories,
  };
}

/**
 * Prefers a backup whose download has already started, provided that it recovers to the same point.
 * Otherwise, a long download would restart whenever the source cluster uploads a newer backup.
 */
function preferStarted(
  request: RestoreRequest,
  best: SelectedBackup,
  archive: ArchiveWithKnownPositions,
  started: readonly string[],
): SelectedBackup {
  if (request.target.point.kind !== 'latest') return best;
  const backups = archive.backups.filter(({ id }) => started.includes(id));
  const other = chooseBackup(request, { ...archive, backups });
  if (other.kind === 'refused') return best;
  return other.timeline === best.timeline &&
    other.replayRange.untilLsn === best.replayRange.untilLsn
    ? other
    : best;
}

/**
 * Finds a WAL file that is stored with two different hashes. This can happen because version 0.2.0
 * allowed two restored clusters with the same name to upload to the same directory.
 */
function findConflict(files: readonly RemoteWalFile[]): DownloadPlanFailure | null {
  const byName = new Map<string, RemoteWalFile>();
  for (const each of files) {
    const name = formatWalFileName(each.file);
    const other = byName.get(name) ?? each;
    byName.set(name, other);
    if (other.hash === each.hash) continue;
    return {
      code: 'SourceAmbiguous',
      because:
        `the store contains two different versions of ${name} (${other.item} and ${each.item}), which means that two ` +
        "clusters wrote to this directory. Identify the unwanted cluster's objects by their " +
        'modification times, and move them out of the store',
    };
  }
  return null;
}
