/**
 * The gate for deletions of backups, WAL and earlier archives, both on a volume and off site. It permits
 * a deletion only if every clock, listing and record that it is given agrees.
 */
import { computeReplayRanges, isUsableBackup, selectVerifiedBackups } from '../archive/backups';
import { type SegmentInventory } from '../../model/types/archive';
import { isPhysicalBackup } from '../backup';
import { type BackupSummary } from '../../model/types/backup';
import {
  hasRetiredArchiveExpired,
  isUndoneSystem,
  systemCreationMs,
} from '../earlier-systems/expiry';
import { type RetiredSystem } from '../../model/types/major-upgrade';
import { type Lsn } from '../../postgres/lsn';
import { type OffSiteStoreContents } from '../off-site/coverage';
import {
  findAbandonedBackupUploads,
  findSupersededOpenSegments,
  findSupersededUploads,
  findUnusedReplacementMarkers,
  type ObsoleteUploads,
  findReplacedInvalidUploads,
} from '../off-site/obsolete';
import { OPEN_SEGMENT_PREFIX } from '../off-site/items';
import { type StoredOffSite } from '../../model/protocol/off-site-report';
import { type OffSiteStoreIndex } from '../off-site/store-index';
import { type OffSiteRetentionSpec } from '../../model/types/off-site';
import { newestTimelineHistory } from '../../postgres/timelines';
import { decideByAnyClock, keepIfAnyKeeps, type ClockedPolicy } from './any-clock';
import { type BackupRetentionDecision } from './backups';
import { earliestPossibleMs } from './clocks';
import { listBackupsOwedToStore, withTiersAsWindow, withWalOwedToStore } from './off-site';
import { permit, type Permitted } from './permit';
import {
  computeWalCutoffs,
  countsTowardRetention,
  hasRetentionRules,
  type PrunableArchive,
} from './pruning';
import { type WalRetentionDecision } from './wal';

export interface RetentionEvidence extends ClockedPolicy {
  readonly archive: PrunableArchive;
  readonly unreadable: readonly { readonly id: string; readonly problem: string }[];
  /** The IDs of the backups according to a second, later listing. */
  readonly relistedIds: readonly string[];
  readonly inUse: readonly string[];
  /** The backups that peers were last known to have. */
  readonly offered: readonly BackupSummary[];
  /** The WAL segments available on this server or any of its peers. */
  readonly clusterInventory: SegmentInventory;
  /** Set if the off-site store has a policy of its own. */
  readonly offSiteRules?: OffSiteRetentionSpec | undefined;
  readonly storedOffSite?: StoredOffSite | undefined;
  /** The timeline on which PostgreSQL accepts writes or follows the primary, or null if it does neither. */
  readonly timeline: number | null;
  /** A standby's replay position, or null on a primary. */
  readonly replayedLsn: Lsn | null;
  /** Set if the operator leader knows of no base backup. See `findOldestNeededLsn`. */
  readonly oldestNeededLsn?: Lsn | undefined;
  readonly isPaused: boolean;
  /** The time since the operator leader sent the policy. */
  readonly policyAgeMs: number;
}

export interface RetentionRuling {
  /** Includes the backups that only peers have. */
  readonly retained: readonly BackupRetentionDecision[];
  readonly expired: readonly BackupRetentionDecision[];
  /** Why nothing may be deleted now. */
  readonly suspension: string | null;
  readonly backups: readonly Permitted<BackupRetentionDecision>[];
  /** An expired backup keeps its WAL until it is gone, so that a crash never leaves it without. */
  readonly wal: Permitted<readonly WalRetentionDecision[]> | null;
  /** WAL below these cutoffs is not worth fetching from peers. */
  readonly fetchCutoffs: readonly WalRetentionDecision[];
}

/** After this time, the leader or the primary may have changed. */
const POLICY_MAX_AGE_MS = 60_000;

/** `deleted` lists the backups that have just been deleted with the permits of an earlier ruling. */
export function ruleOnRetention(
  evidence: RetentionEvidence,
  deleted: readonly BackupSummary[] = [],
): RetentionRuling {
  const { archive, rules, offSiteRules, storedOffSite, replayedLsn, clusterInventory } = evidence;
  const decisions = decideWithAndWithoutPeers(evidence);
  const expired = decisions.filter(
    ({ id, verdict }) => verdict === 'delete' && archive.backups.some((each) => each.id === id),
  );
  const withoutWal = new Set(
    decisions.flatMap(({ id, isWithoutWal }) => (isWithoutWal === true ? id : [])),
  );
  const backups = archive.backups.filter(({ id }) => !withoutWal.has(id));
  const hasBaseBackup = [...archive.backups, ...evidence.offered, ...deleted].some(({ method }) =>
    isPhysicalBackup(method),
  );
  const cutoffsOf = (inventory: SegmentInventory): readonly WalRetentionDecision[] => {
    const left = { ...archive, backups, inventory };
    return withWalOwedToStore(
      computeWalCutoffs(left, replayedLsn, hasBaseBackup ? undefined : evidence.oldestNeededLsn),
      left,
      offSiteRules && storedOffSite,
    );
  };
  // While the store's contents are unknown, it may lack WAL that precedes every local backup. That WAL
  // has left the store's recovery window once a backup expires.
  const mayOweWal =
    offSiteRules !== undefined &&
    storedOffSite === undefined &&
    selectVerifiedBackups(deleted).length === 0;
  const suspension = findSuspension(evidence);
  const isOpen = suspension === null && hasRetentionRules(rules);
  return {
    retained: decisions.filter(({ verdict }) => verdict === 'keep'),
    expired,
    suspension,
    backups: isOpen ? expired.map(permit) : [],
    wal: isOpen && !mayOweWal ? permit(cutoffsOf(archive.inventory)) : null,
    fetchCutoffs: hasRetentionRules(rules) ? cutoffsOf(clusterInventory) : [],
  };
}

/** A peer's backup may need a parent that is here. It may also be gone, so it displaces nothing. */
function decideWithAndWithoutPeers(
  evidence: RetentionEvidence,
): readonly BackupRetentionDecision[] {
  const { backups } = evidence.archive;
  const missing = evidence.offered.filter(({ id }) => backups.every((each) => each.id !== id));
  const own = decide(backups, evidence);
  return missing.length === 0
    ? own
    : keepIfAnyKeeps(decide([...backups, ...missing], evidence), own);
}

function decide(
  backups: readonly BackupSummary[],
  evidence: RetentionEvidence,
): readonly BackupRetentionDecision[] {
  const {
    inUse,
    clocks,
    offSiteRules: rules,
    storedOffSite,
    clusterInventory: inventory,
  } = evidence;
  const archive = { ...evidence.archive, backups };
  const owed =
    rules === undefined
      ? []
      : listBackupsOwedToStore({ ...archive, inventory }, { rules, clocks }, storedOffSite);
  return decideByAnyClock(archive, [...inUse, ...owed.map(({ id }) => id)], evidence).map(
    (each) => owed.find(({ id }) => id === each.id && !inUse.includes(id)) ?? each,
  );
}

function findSuspension(evidence: RetentionEvidence): string | null {
  const { archive, unreadable, relistedIds, timeline } = evidence;
  if (evidence.isPaused) return 'archiving is paused';
  const [unread] = unreadable;
  if (unread !== undefined) {
    return `backup ${unread.id} is unreadable (${unread.problem}). Remove its directory if the backup is no longer needed`;
  }
  const overlooked = relistedIds.find((id) => archive.backups.every((each) => each.id !== id));
  if (overlooked !== undefined) return `only one of two listings contains backup ${overlooked}`;
  if (evidence.policyAgeMs > POLICY_MAX_AGE_MS) {
    return 'the operator leader has not responded for over a minute';
  }
  if (timeline === null) {
    return 'this server is neither the primary nor replicating from the primary';
  }
  const newest = newestTimelineHistory(archive.histories).timeline;
  return newest === timeline
    ? null
    : `PostgreSQL is on timeline ${timeline}, but the latest timeline in the archive is ${newest}`;
}

export interface EarlierArchiveEvidence extends ClockedPolicy {
  /** The record of a system whose archive the operator leader regards as expired. */
  readonly retired: RetiredSystem;
  /** Whether a listing of that archive found a dump, or an unreadable backup that may be one. */
  readonly mayHaveDumps: boolean;
  /** What the same volume or store has of the current system. */
  readonly current: PrunableArchive & { readonly systemIdentifier: string };
}

/** Repeats the operator leader's decision with the server's own clocks and listings. */
export function ruleOnEarlierArchive({
  retired,
  mayHaveDumps,
  current,
  clocks,
  rules,
}: EarlierArchiveEvidence): { readonly system: Permitted<string> } | { readonly because: string } {
  const { systemIdentifier } = retired;
  if (systemIdentifier === current.systemIdentifier) return { because: 'it is in use' };
  const contents = { ...current, backups: selectVerifiedBackups(current.backups) };
  const usable = computeReplayRanges(contents, newestTimelineHistory(current.histories))
    .filter(isUsableBackup)
    .map(({ backup }) => backup.id);
  const successors = current.backups
    .filter(countsTowardRetention)
    .filter(({ id, method }) => method === 'dump' || usable.includes(id));
  const system = {
    ...retired,
    hasDumps: retired.hasDumps || mayHaveDumps,
    isUndone: isUndoneSystem(systemIdentifier, current.systemIdentifier),
  };
  const window = withTiersAsWindow(rules);
  const nowMs = earliestPossibleMs(clocks, window, [retired.at]);
  // The leader's clock dated the record, but a server's clock dated the system identifiers.
  const ageMs =
    nowMs -
    Math.max(
      Date.parse(retired.at),
      ...[systemIdentifier, current.systemIdentifier].map(systemCreationMs),
    );
  if (window.maxAgeMs !== null && ageMs <= window.maxAgeMs) {
    return { because: 'clocks disagree about its age' };
  }
  return hasRetiredArchiveExpired(system, successors, window, new Date(nowMs).toISOString())
    ? { system: permit(systemIdentifier) }
    : {
        because: `it has not been replaced by enough ${system.hasDumps ? 'backups and dumps' : 'backups'}`,
      };
}

/** `wantedIds` must include every backup of which a second listing found more parts. */
export const permitAbandonedUploads = (
  contents: OffSiteStoreContents,
  wantedIds: readonly string[],
): Permitted<ObsoleteUploads> => permit(findAbandonedBackupUploads(contents, wantedIds));

/** These uploads are duplicates. Their `replacement` is listed again just before they are deleted. */
export const permitSupersededUploads = (
  ...[contents, entry, open]: Parameters<typeof findSupersededOpenSegments>
): Permitted<ObsoleteUploads> =>
  permit(
    entry.startsWith(OPEN_SEGMENT_PREFIX)
      ? findSupersededOpenSegments(contents, entry, open)
      : findSupersededUploads(contents.index, entry),
  );

export const permitReplacedInvalidUploads = (
  ...versions: Parameters<typeof findReplacedInvalidUploads>
): Permitted<ObsoleteUploads> => permit(findReplacedInvalidUploads(...versions));

export const permitUnusedMarkers = (index: OffSiteStoreIndex): Permitted<ObsoleteUploads> =>
  permit(findUnusedReplacementMarkers(index));
