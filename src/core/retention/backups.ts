/**
 * Decides what an archive may delete. A backup is deleted if no retention rule requires it and
 * nothing depends on it. WAL is deleted if no retained backup starts before it. Anything that
 * cannot be evaluated is kept.
 *
 * Only backups that are usable for the newest timeline count toward the rules. Others may become
 * usable again, if a peer supplies a missing segment or a restore that abandoned their timeline is
 * undone. They are kept as long as an older usable backup is kept.
 */
import { formatDuration } from '../spec/quantities';
import { newestLineage } from '../replication/timelines';
import { chainOf, isUsable, reachOf, type BackupReach, type BaseBackup } from '../archive/backups';
import { walMayGo, type RetainedArchive, type WalVerdict } from './wal';

export interface RetentionRules {
  /** How many of the newest usable backups to keep, or null for no count rule. */
  readonly keep: number | null;
  /** Every point within this period must remain recoverable. Null for no age rule. */
  readonly maxAgeMs: number | null;
  /** Whether old WAL expires when there is no backup to replay it on. */
  readonly walWithoutBackup: 'keep' | 'expire';
}

export interface RetainedBackups extends RetainedArchive {
  /** The IDs of backups that are being restored. */
  readonly inUse: readonly string[];
}

export interface Retention {
  /** Ordered by stop LSN. */
  readonly backups: readonly BackupVerdict[];
  /** One entry for each timeline that has WAL. */
  readonly wal: readonly WalVerdict[];
}

export interface BackupVerdict {
  readonly id: string;
  readonly verdict: 'keep' | 'delete';
  readonly because: string;
}

/**
 * Decides what to keep and delete, with reasons. Callers must delete a backup before its WAL, so
 * that the archive is consistent at every step.
 */
export function retain(archive: RetainedBackups, rules: RetentionRules, nowMs: number): Retention {
  const reach = reachOf(archive, newestLineage(archive.histories));
  const verdicts = reach.map((each) => {
    const isInUse = archive.inUse.includes(each.backup.id);
    if (isInUse) return kept(each.backup, 'in use');
    return isUsable(each)
      ? judgeUsable(each.backup, reach, { rules, nowMs })
      : judgeUnusable(each, reach, { rules, nowMs });
  });
  const backups = withChains(verdicts, archive.backups);
  const { maxAgeMs, walWithoutBackup } = rules;
  const wal = walMayGo(archive, {
    kept: staying(archive.backups, backups),
    isAnyUsable: reach.some(isUsable),
    maxAgeMs: walWithoutBackup === 'expire' ? maxAgeMs : null,
  });
  return { backups, wal };
}

interface Occasion {
  readonly rules: RetentionRules;
  readonly nowMs: number;
}

function judgeUsable(
  backup: BaseBackup,
  reach: readonly BackupReach[],
  { rules, nowMs }: Occasion,
): BackupVerdict {
  const { keep, maxAgeMs } = rules;
  const usable = reach.filter(isUsable).map((each) => each.backup);
  const [next, ...later] = usable.slice(usable.indexOf(backup) + 1);
  if (next === undefined) return kept(backup, 'newest usable backup');
  if (keep === null && maxAgeMs === null) return kept(backup, NO_RULE);
  if (keep !== null && later.length + 1 < keep) {
    return kept(backup, `one of the ${keep} newest usable backups`);
  }
  if (maxAgeMs !== null) {
    const age = formatDuration(maxAgeMs);
    const isYoung = ({ stoppedAtMs }: BaseBackup): boolean => stoppedAtMs > nowMs - maxAgeMs;
    if (isYoung(backup)) return kept(backup, `less than ${age} old`);
    if (isYoung(next))
      return kept(backup, `required to cover the start of the ${age} recovery window`);
  }
  return deleted(backup, whyUnwanted(rules));
}

function judgeUnusable(
  { backup, because }: Extract<BackupReach, { kind: 'unusable' }>,
  reach: readonly BackupReach[],
  occasion: Occasion,
): BackupVerdict {
  const { keep, maxAgeMs } = occasion.rules;
  if (keep === null && maxAgeMs === null) return kept(backup, NO_RULE);
  const oldest = reach
    .filter(isUsable)
    .find((each) => judgeUsable(each.backup, reach, occasion).verdict === 'keep');
  if (oldest === undefined) return kept(backup, `no backup is usable: ${because}`);
  return backup.stoppedAtMs > oldest.backup.stoppedAtMs
    ? kept(backup, `unusable now, but may become usable: ${because}`)
    : deleted(backup, `unusable and older than all retained usable backups: ${because}`);
}

/** Keeps all ancestors of retained incremental backups. */
function withChains(
  verdicts: readonly BackupVerdict[],
  backups: readonly BaseBackup[],
): readonly BackupVerdict[] {
  const needing = staying(backups, verdicts);
  return verdicts.map((verdict) => {
    if (verdict.verdict === 'keep') return verdict;
    const child = needing.find((backup) =>
      chainOf(backup, backups).chain.some(({ id }) => id === verdict.id),
    );
    if (child === undefined) return verdict;
    return kept(verdict, `required by incremental backup ${child.id}`);
  });
}

const staying = (
  backups: readonly BaseBackup[],
  verdicts: readonly BackupVerdict[],
): readonly BaseBackup[] =>
  backups.filter(({ id }) => verdicts.some((each) => each.id === id && each.verdict === 'keep'));

const NO_RULE = 'no retention policy is configured';

function whyUnwanted({ keep, maxAgeMs }: RetentionRules): string {
  const count = keep === null ? [] : [`exceeds the retention count of ${keep}`];
  const age =
    maxAgeMs === null
      ? []
      : [`is not required for the ${formatDuration(maxAgeMs)} recovery window`];
  return `the backup ${[...count, ...age].join(' and ')}`;
}

const kept = ({ id }: { readonly id: string }, because: string): BackupVerdict => ({
  id,
  verdict: 'keep',
  because,
});

const deleted = ({ id }: BaseBackup, because: string): BackupVerdict => ({
  id,
  verdict: 'delete',
  because,
});
