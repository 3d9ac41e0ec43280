/**
 * Decides what may be deleted from an archive. A backup is deleted if no retention rule requires it
 * and nothing depends on it. WAL is deleted if no retained backup starts before it. Anything that
 * cannot be evaluated is kept.
 *
 * Only backups that are usable for the newest timeline count toward the rules. An unusable backup
 * can become usable again, for example if another server supplies a missing segment or a restore is
 * undone. It is therefore kept for as long as an older usable backup is kept.
 */
import { formatDuration } from '../../base/quantities';
import { newestTimelineHistory } from '../../postgres/timelines';
import {
  resolveBackupChain,
  isUsableBackup,
  computeReplayRanges,
  type BackupReplayRange,
  type BaseBackup,
} from '../archive/backups';
import { type WalRetentionInput } from './wal';
import { DAY_MS } from './tiers';
import { type OffSiteRetentionSpec } from '../../model/types/off-site';

export interface BackupRetentionInput extends WalRetentionInput {
  /** The IDs of backups that are being restored. */
  readonly inUse: readonly string[];
}

export interface BackupRetentionDecision {
  readonly id: string;
  readonly verdict: 'keep' | 'delete';
  readonly because: string;
  /** Set if only a tier keeps the backup, so that the later WAL may be deleted. */
  readonly isWithoutWal?: true;
}

/**
 * Returns a decision for each backup, ordered by stop LSN. Callers must delete a backup before its
 * WAL, so that the archive is consistent at every step.
 */
export function planRetention(
  archive: BackupRetentionInput,
  rules: OffSiteRetentionSpec,
  nowMs: number,
): readonly BackupRetentionDecision[] {
  const reach = computeReplayRanges(archive, newestTimelineHistory(archive.histories));
  const verdicts = reach.map((each) => {
    const isInUse = archive.inUse.includes(each.backup.id);
    if (isInUse) return keepDecision(each.backup, 'in use');
    return isUsableBackup(each)
      ? decideUsableBackup(each.backup, reach, { rules, nowMs })
      : decideUnusableBackup(each, reach, { rules, nowMs });
  });
  return withChains(verdicts, archive.backups);
}

export interface RetentionContext {
  readonly rules: OffSiteRetentionSpec;
  readonly nowMs: number;
}

function decideUsableBackup(
  backup: BaseBackup,
  reach: readonly BackupReplayRange[],
  { rules, nowMs }: RetentionContext,
): BackupRetentionDecision {
  const { keep, maxAgeMs } = rules;
  const usable = reach.filter(isUsableBackup).map((each) => each.backup);
  const [next, ...later] = usable.slice(usable.indexOf(backup) + 1);
  if (next === undefined) return keepDecision(backup, 'newest usable backup');
  if (keep === null && maxAgeMs === null) return keepDecision(backup, NO_RULE);
  if (keep !== null && later.length + 1 < keep) {
    return keepDecision(backup, `one of the ${keep} newest usable backups`);
  }
  if (maxAgeMs !== null) {
    const age = formatDuration(maxAgeMs);
    const isYoung = ({ stoppedAtMs }: BaseBackup): boolean => stoppedAtMs > nowMs - maxAgeMs;
    if (isYoung(backup)) return keepDecision(backup, `less than ${age} old`);
    if (isYoung(next)) {
      return keepDecision(backup, `required to cover the start of the ${age} recovery window`);
    }
  }
  return deleteDecision(backup, expiryReason(rules));
}

function decideUnusableBackup(
  { backup, because }: Extract<BackupReplayRange, { kind: 'unusable' }>,
  reach: readonly BackupReplayRange[],
  context: RetentionContext,
): BackupRetentionDecision {
  const { keep, maxAgeMs } = context.rules;
  if (keep === null && maxAgeMs === null) return keepDecision(backup, NO_RULE);
  if (isRecentlyAbandoned(backup, reach, context)) {
    return keepDecision(backup, `abandoned recently: ${because}`);
  }
  const oldest = reach
    .filter(isUsableBackup)
    .find((each) => decideUsableBackup(each.backup, reach, context).verdict === 'keep');
  if (oldest === undefined) return keepDecision(backup, `no backup is usable: ${because}`);
  return backup.stoppedAtMs > oldest.backup.stoppedAtMs
    ? keepDecision(backup, `currently unusable, but may become usable later: ${because}`)
    : deleteDecision(backup, `unusable and older than all retained usable backups: ${because}`);
}

function isRecentlyAbandoned(
  backup: BaseBackup,
  reach: readonly BackupReplayRange[],
  { rules, nowMs }: RetentionContext,
): boolean {
  if (rules.keepsAbandoned !== true) return false;
  const later = reach
    .filter(isUsableBackup)
    .map((each) => each.backup.stoppedAtMs)
    .filter((atMs) => atMs > backup.stoppedAtMs);
  return (
    later.length < (rules.keep ?? 1) ||
    Math.min(...later) > nowMs - Math.max(rules.maxAgeMs ?? 0, DAY_MS)
  );
}

/** Keeps all ancestors of retained incremental backups. */
function withChains(
  verdicts: readonly BackupRetentionDecision[],
  backups: readonly BaseBackup[],
): readonly BackupRetentionDecision[] {
  const children = new Map(
    retainedBackups(backups, verdicts)
      .toReversed()
      .flatMap((backup) =>
        resolveBackupChain(backup, backups).chain.map(({ id }) => [id, backup] as const),
      ),
  );
  return verdicts.map((verdict) => {
    if (verdict.verdict === 'keep') return verdict;
    const child = children.get(verdict.id);
    if (child === undefined) return verdict;
    return keepDecision(verdict, `required by incremental backup ${child.id}`);
  });
}

const retainedBackups = (
  backups: readonly BaseBackup[],
  verdicts: readonly BackupRetentionDecision[],
): readonly BaseBackup[] =>
  backups.filter(({ id }) => verdicts.some((each) => each.id === id && each.verdict === 'keep'));

export const NO_RULE = 'no retention policy is configured';

function expiryReason({ keep, maxAgeMs }: OffSiteRetentionSpec): string {
  const count = keep === null ? [] : [`exceeds the retention count of ${keep}`];
  const age =
    maxAgeMs === null
      ? []
      : [`is not required for the ${formatDuration(maxAgeMs)} recovery window`];
  return `the backup ${[...count, ...age].join(' and ')}`;
}

const keepDecision = (
  { id }: { readonly id: string },
  because: string,
): BackupRetentionDecision => ({
  id,
  verdict: 'keep',
  because,
});

const deleteDecision = ({ id }: BaseBackup, because: string): BackupRetentionDecision => ({
  id,
  verdict: 'delete',
  because,
});
