/** Combines the retention policy of the archive volumes with the longer one of the off-site store. */
import { selectBaseBackups, sortByStopLsn, describeTimelineMismatch } from '../archive/backups';
import { intersectSegmentInventories, subtractSegmentInventory } from '../archive/inventory';
import { type SegmentInventory } from '../../model/types/archive';
import { filterSegmentsByTimelineHistory } from '../archive/lineage-segments';
import { segmentNumberAtLsn } from '../archive/wal-files';
import { type BackupSummary } from '../../model/types/backup';
import { type StoredOffSite, type DatedBackup } from '../../model/protocol/off-site-report';
import { type OffSiteRetentionSpec } from '../../model/types/off-site';
import { newestTimelineHistory } from '../../postgres/timelines';
import { type RetentionSpec, type Spec } from '../../model/spec/spec';
import {
  countsTowardRetention,
  hasRetentionRules,
  type PrunableArchive,
  listTierCandidates,
} from './pruning';
import { DAY_MS, selectTierBackups } from './tiers';
import { type BackupRetentionDecision } from './backups';
import { type WalRetentionDecision } from './wal';
import { decideByAnyClock, type ClockedPolicy } from './any-clock';
import { type Clocks } from './clocks';

/** The store keeps at least what the volumes keep. Returns undefined if it has no policy of its own. */
export function mergeOffSiteRetention(
  local: RetentionSpec,
  own: OffSiteRetentionSpec | undefined,
): OffSiteRetentionSpec | undefined {
  if (own === undefined) return undefined;
  if (!hasRetentionRules(local)) return local;
  const larger = (rule: 'keep' | 'maxAgeMs'): number | null =>
    Math.max(local[rule] ?? 0, own[rule] ?? 0) || null;
  return { ...own, keep: larger('keep'), maxAgeMs: larger('maxAgeMs'), keepsAbandoned: true };
}

export const effectiveOffSiteRetention = ({ backup, archive }: Spec): OffSiteRetentionSpec =>
  mergeOffSiteRetention(backup.retention, archive.remote?.retention) ?? backup.retention;

/** Replaces the tiers with a recovery window that covers them. */
export function withTiersAsWindow({
  keep,
  maxAgeMs,
  daily = 0,
  weekly = 0,
  monthly = 0,
}: OffSiteRetentionSpec): RetentionSpec {
  return {
    keep,
    maxAgeMs: Math.max(maxAgeMs ?? 0, Math.max(daily, 7 * weekly, 31 * monthly) * DAY_MS) || null,
  };
}

/**
 * Lists the backups that a volume must keep because the store wants them, or their WAL, and is not
 * known to have them. During an outage of the store, the volumes thus follow the store's policy.
 */
export function listBackupsOwedToStore(
  archive: PrunableArchive,
  policy: ClockedPolicy,
  stored: StoredOffSite = { ids: [], inventory: [] },
): readonly BackupRetentionDecision[] {
  const { segmentBytes, backups } = archive;
  const lineage = newestTimelineHistory(archive.histories);
  const unsent = listUnsentSegments(archive, stored);
  const newest = sortByStopLsn(selectBaseBackups(backups)).findLast(
    (each) => describeTimelineMismatch(each, lineage) === null,
  );
  const end = newest === undefined ? Infinity : segmentNumberAtLsn(newest.startLsn, segmentBytes);
  const lacksWal = ({ wal }: BackupSummary): boolean =>
    wal !== null &&
    unsent.some(
      ({ from, to }) => from < end && to >= segmentNumberAtLsn(wal.startLsn, segmentBytes),
    );
  return decideByAnyClock({ ...archive, tierBackups: stored.tierBackups }, [], policy)
    .filter(({ id, verdict, isWithoutWal }, index) => {
      const backup = backups[index];
      if (verdict !== 'keep' || backup === undefined) return false;
      return (
        (countsTowardRetention(backup) && !stored.ids.includes(id)) ||
        (isWithoutWal !== true && lacksWal(backup))
      );
    })
    .map((each) => ({
      ...each,
      because: `until the off-site store has the backup${each.isWithoutWal === true ? ', without later WAL' : ' and its WAL'}`,
    }));
}

/** WAL of an abandoned timeline is not copied to the uploader, so waiting for it would never end. */
function listUnsentSegments(
  { inventory, histories, segmentBytes }: PrunableArchive,
  stored: StoredOffSite,
): SegmentInventory {
  const lineage = filterSegmentsByTimelineHistory(newestTimelineHistory(histories), segmentBytes);
  return subtractSegmentInventory(
    intersectSegmentInventories(inventory, lineage),
    stored.inventory,
  );
}

/**
 * Keeps the WAL that continues the store's recovery window, even if no local backup needs it. After a
 * restore from the store, this is the WAL before the cluster's first backup.
 */
export function withWalOwedToStore(
  cutoffs: readonly WalRetentionDecision[],
  archive: PrunableArchive,
  stored: StoredOffSite | undefined,
): readonly WalRetentionDecision[] {
  if (stored === undefined || stored.ids.length === 0) return cutoffs;
  const oldestStored = Math.min(...stored.inventory.map(({ from }) => from));
  const owed = listUnsentSegments(archive, stored).filter(({ from }) => from >= oldestStored);
  const because = 'the off-site store does not have later WAL yet';
  return cutoffs.map((each) => {
    const below = owed.find(({ timeline }) => timeline === each.timeline)?.from ?? Infinity;
    return below < each.below ? { ...each, below, because } : each;
  });
}

/** Without this list, a volume would take its own oldest backup for the first one of the period. */
export function listStoredTierBackups(
  store: PrunableArchive,
  rules: OffSiteRetentionSpec,
): readonly DatedBackup[] {
  const selected = selectTierBackups(listTierCandidates(store), rules);
  return store.backups
    .filter(({ id }) => selected.has(id))
    .map(({ id, method, parent, startedAt, stoppedAt }) => ({
      id,
      method,
      parent,
      startedAt,
      stoppedAt,
    }))
    .slice(-MAX_REPORTED_BACKUPS.ownPolicy);
}

const MAX_REPORTED_BACKUPS = { ownPolicy: 500, localPolicy: 50 };

/** Lists the store's backups for a report. The oldest incremental backups are omitted first. */
export function summarizeStoredBackups(
  store: PrunableArchive,
  rules: OffSiteRetentionSpec | undefined,
  clocks: Clocks,
): readonly BackupSummary[] {
  const backups = store.backups.toSorted((a, b) => a.id.localeCompare(b.id, 'en'));
  if (rules === undefined) return backups.slice(-MAX_REPORTED_BACKUPS.localPolicy);
  const decisions = decideByAnyClock({ ...store, backups }, [], { rules, clocks });
  const recent = backups.length - MAX_REPORTED_BACKUPS.ownPolicy / 2;
  return backups
    .map((backup, index) => {
      const { verdict, because = '', isWithoutWal } = decisions[index] ?? {};
      const wal = isWithoutWal === true && backup.wal !== null ? ', without later WAL' : '';
      return {
        ...backup,
        retention: `${verdict === 'keep' ? 'kept' : 'will be deleted'} off site: ${because}${wal}`,
      };
    })
    .filter(({ parent }, index) => parent === null || index >= recent)
    .slice(-MAX_REPORTED_BACKUPS.ownPolicy);
}
