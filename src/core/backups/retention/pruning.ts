/**
 * Decides what a server deletes from its archive volume: first the backups that no retention rule
 * requires, then the WAL that no remaining backup needs. Damaged and unverified backups do not
 * count toward the rules, so they never displace a good backup.
 */
import {
  selectBaseBackups,
  isUsableBackup,
  computeReplayRanges,
  type ArchiveContents,
  describeTimelineMismatch,
} from '../archive/backups';
import {
  NO_RULE,
  type RetentionContext,
  planRetention,
  type BackupRetentionDecision,
} from './backups';
import { segmentNumberAtLsn } from '../archive/wal-files';
import { decideWalRetention, type WalRetentionDecision } from './wal';
import { type Lsn } from '../../postgres/lsn';
import { formatDuration } from '../../base/quantities';
import { type RetentionSpec } from '../../model/spec/spec';
import {
  newestTimelineHistory,
  type TimelineHistoryFiles,
  findTimelineHistory,
} from '../../postgres/timelines';
import { isPhysicalBackup } from '../backup';
import { clearBackupCorruptionFlags, isBackupCorrupt } from '../damage';
import { type BackupSummary } from '../../model/types/backup';
import { selectTierBackups } from './tiers';
import { type DatedBackup } from '../../model/protocol/off-site-report';

export interface PrunableArchive extends Omit<ArchiveContents, 'backups'> {
  readonly histories: TimelineHistoryFiles;
  readonly backups: readonly BackupSummary[];
  /** The IDs of the backups whose later WAL has expired. A longer policy does not bring it back. */
  readonly withoutWal?: readonly string[];
  /** The off-site backups that already fill periods of the tiers. */
  readonly tierBackups?: readonly DatedBackup[] | undefined;
}

export const hasRetentionRules = ({ keep, maxAgeMs }: RetentionSpec): boolean =>
  keep !== null || maxAgeMs !== null;

/**
 * Decides whether to keep each backup, and why. `inUse` lists the IDs of backups that are being
 * read.
 */
export function decideBackupRetention(
  archive: PrunableArchive,
  inUse: readonly string[],
  context: RetentionContext,
): readonly BackupRetentionDecision[] {
  const verdicts = judgeAll(archive, inUse, context);
  if (!archive.backups.some(isBackupCorrupt)) return verdicts;
  // A corrupt backup does not count toward the retention rules. It is still kept if the rules would
  // retain it once it has been repaired.
  const repaired = judgeAll(
    { ...archive, backups: clearBackupCorruptionFlags(archive.backups) },
    inUse,
    context,
  );
  return verdicts.map((each, index): BackupRetentionDecision => {
    const [backup, ifRepaired] = [archive.backups[index], repaired[index]];
    if (ifRepaired?.verdict !== 'keep') return each;
    if (each.verdict === 'delete') {
      return { ...ifRepaired, because: 'retained until a damaged backup has been repaired' };
    }
    // A damaged backup that only a tier keeps must not hold back months of WAL.
    const isCorrupt = backup !== undefined && isBackupCorrupt(backup);
    return isCorrupt && ifRepaired.isWithoutWal === true ? { ...each, isWithoutWal: true } : each;
  });
}

function judgeAll(
  archive: PrunableArchive,
  inUse: readonly string[],
  { rules, nowMs }: RetentionContext,
): readonly BackupRetentionDecision[] {
  const counted = archive.backups.filter(countsTowardRetention);
  const base = planRetention(
    { ...toRetentionInput({ ...archive, backups: counted }), inUse },
    rules,
    nowMs,
  );
  const dumps = dumpVerdicts(counted, rules, nowMs);
  const decisions = [...base, ...dumps];
  const tiers = selectTierBackups(listTierCandidates(archive), rules);
  return archive.backups.map((backup): BackupRetentionDecision => {
    const { id } = backup;
    const verdict =
      decisions.find((each) => each.id === id) ??
      judgeUncounted(backup, archive, { decisions, rules });
    const expired =
      archive.withoutWal?.includes(id) === true ? { isWithoutWal: true as const } : {};
    if (verdict.verdict === 'keep') return { ...verdict, ...expired };
    if (inUse.includes(id)) return { id, verdict: 'keep', because: 'in use' };
    const tier = tiers.get(id);
    return tier === undefined
      ? verdict
      : { id, verdict: 'keep', because: tier, isWithoutWal: true };
  });
}

/** An incremental backup cannot be restored on any timeline if its parent is outside its own history. */
export function listTierCandidates({
  backups,
  histories,
  tierBackups = [],
}: PrunableArchive): readonly DatedBackup[] {
  const physical = new Map(selectBaseBackups(backups).map((each) => [each.id, each]));
  const own = backups.filter(countsTowardRetention).filter(({ parent, wal }) => {
    const base = physical.get(parent ?? '');
    if (base === undefined || wal === null || base.timeline === wal.timeline) return true;
    const lineage = findTimelineHistory(wal.timeline, histories);
    return lineage === null || describeTimelineMismatch(base, lineage) === null;
  });
  return [...own, ...tierBackups];
}

/**
 * For each timeline, computes the oldest WAL segment to keep. The WAL required by a backup is
 * retained until that backup has actually been deleted. WAL that this server has not replayed yet
 * is always kept, and so is all WAL if there is neither a backup nor an `oldestNeededLsn`.
 */
export function computeWalCutoffs(
  archive: PrunableArchive,
  replayedLsn: Lsn | null,
  oldestNeededLsn?: Lsn,
): readonly WalRetentionDecision[] {
  const contents = toRetentionInput(archive);
  const reach = computeReplayRanges(contents, newestTimelineHistory(archive.histories));
  const isAnyUsable = reach.some(isUsableBackup);
  const kept = selectBaseBackups(clearBackupCorruptionFlags(archive.backups));
  const verdicts = decideWalRetention(contents, { kept, isAnyUsable, oldestNeededLsn });
  if (replayedLsn === null) return verdicts;
  const needed = segmentNumberAtLsn(replayedLsn, archive.segmentBytes);
  const because = `this server has replayed WAL only up to ${replayedLsn}`;
  return verdicts.map((each) => (each.below > needed ? { ...each, below: needed, because } : each));
}

const toRetentionInput = (archive: PrunableArchive): Parameters<typeof decideWalRetention>[0] => ({
  ...archive,
  backups: selectBaseBackups(archive.backups),
});

const isDamaged = ({ verification }: BackupSummary): boolean => verification?.problem != null;
export const countsTowardRetention = (backup: BackupSummary): boolean =>
  !isDamaged(backup) && backup.isUnverified !== true;
const endMs = ({ stoppedAt }: BackupSummary): number => Date.parse(stoppedAt);

/**
 * Decides which dumps to keep. Dumps do not use WAL, so only their age and the number of newer
 * dumps matter. A dump with a future timestamp, caused by a clock error, is kept but not counted,
 * so that it cannot displace dumps that were actually taken later.
 */
function dumpVerdicts(
  backups: readonly BackupSummary[],
  rules: RetentionSpec,
  nowMs: number,
): readonly BackupRetentionDecision[] {
  const dumps = backups.filter(({ method }) => method === 'dump');
  const isAhead = (dump: BackupSummary): boolean => endMs(dump) > nowMs;
  const ahead = dumps.filter(isAhead).map(({ id }): BackupRetentionDecision => ({
    id,
    verdict: 'keep',
    because: "the dump's timestamp is in the future, which indicates a clock error",
  }));
  const counted = dumps
    .filter((dump) => !isAhead(dump))
    .toSorted((a, b) => endMs(b) - endMs(a))
    .map((dump, index): BackupRetentionDecision => {
      const because = dumpRetentionReason(dump, index, { ...rules, nowMs });
      return because === null
        ? { id: dump.id, verdict: 'delete', because: 'newer dumps satisfy the retention policy' }
        : { id: dump.id, verdict: 'keep', because };
    });
  return [...ahead, ...counted];
}

function dumpRetentionReason(
  dump: BackupSummary,
  index: number,
  { keep, maxAgeMs, nowMs }: RetentionSpec & { readonly nowMs: number },
): string | null {
  if (index === 0) return 'newest dump';
  if (keep === null && maxAgeMs === null) return NO_RULE;
  if (keep !== null && index < keep) return `one of the ${keep} newest dumps`;
  return maxAgeMs !== null && endMs(dump) > nowMs - maxAgeMs
    ? `less than ${formatDuration(maxAgeMs)} old`
    : null;
}

/**
 * Decides whether to keep a damaged or unverified backup. A damaged backup may hold the last copy
 * of some data, so it is kept until it is older than every retained backup. An unverified backup is
 * deleted once a newer backup can replace it, so that the volume does not fill up when verification
 * is impossible.
 */
function judgeUncounted(
  backup: BackupSummary,
  { backups }: PrunableArchive,
  {
    decisions,
    rules,
  }: { readonly decisions: readonly BackupRetentionDecision[]; readonly rules: RetentionSpec },
): BackupRetentionDecision {
  const { id } = backup;
  if (!hasRetentionRules(rules)) return { id, verdict: 'keep', because: NO_RULE };
  const isNewer = (each: BackupSummary): boolean => endMs(each) > endMs(backup);
  const alike = backups.filter(
    ({ method }) => isPhysicalBackup(method) === isPhysicalBackup(backup.method),
  );
  const retained = alike.filter((each) =>
    decisions.some((verdict) => verdict.id === each.id && verdict.verdict === 'keep'),
  );
  // An incremental backup with a different parent is not a safe replacement, because its chain may
  // be broken.
  const isAsGood = (each: BackupSummary): boolean =>
    !isDamaged(each) && (each.parent === null || each.parent === backup.parent);
  const canDelete = isDamaged(backup)
    ? retained.length > 0 && retained.every(isNewer)
    : alike.some((each) => isNewer(each) && isAsGood(each));
  const hasIncrements = backups.some(({ parent }) => parent === id);
  if (hasIncrements || !canDelete) {
    return { id, verdict: 'keep', because: 'not counted toward the retention policy' };
  }
  const because = isDamaged(backup)
    ? 'damaged and older than all retained backups'
    : 'unverified and superseded by a newer backup';
  return { id, verdict: 'delete', because };
}
