/** Evaluates a retention policy so that no single wrong clock expires a backup. */
import { parseBackupIdTime } from '../names';
import { type OffSiteRetentionSpec } from '../../model/types/off-site';
import { type BackupRetentionDecision } from './backups';
import { CLOCK_TOLERANCE_MS, earlierClockMs, earliestPossibleMs, type Clocks } from './clocks';
import { decideBackupRetention, listTierCandidates, type PrunableArchive } from './pruning';
import { hasTiers, listCompleteChains, selectTierBackups } from './tiers';
import { type DatedBackup } from '../../model/protocol/off-site-report';

export interface ClockedPolicy {
  readonly rules: OffSiteRetentionSpec;
  readonly clocks: Clocks;
}

type Decisions = readonly BackupRetentionDecision[];

const CLOCKS_DISAGREE = 'its age is uncertain, because clocks disagree or the server was down';

/** Returns a decision for each backup, in the same order. */
export function decideByAnyClock(
  archive: PrunableArchive,
  inUse: readonly string[],
  { rules, clocks }: ClockedPolicy,
): Decisions {
  const nowMs = earlierClockMs(clocks);
  const { backups, tierBackups = [] } = archive;
  const dated = [...backups, ...tierBackups];
  const earliestMs = earliestPossibleMs(
    clocks,
    rules,
    dated.map(({ startedAt }) => startedAt),
  );
  const views = dated.every((each) => dateByLeader(each) === each)
    ? [archive]
    : [
        archive,
        {
          ...archive,
          backups: backups.map(dateByLeader),
          tierBackups: tierBackups.map(dateByLeader),
        },
      ];
  const doubts = views.flatMap((view) => [
    ...(view === archive && nowMs - earliestMs <= CLOCK_TOLERANCE_MS
      ? []
      : decideBackupRetention(view, inUse, { rules, nowMs: earliestMs })),
    ...keepForTiersAt(earliestMs, view, rules),
  ]);
  return keepIfAnyKeeps(
    decideBackupRetention(archive, inUse, { rules, nowMs }),
    doubts.map((each) => ({ ...each, because: CLOCKS_DISAGREE })),
  );
}

/** Replaces each decision with one of `others` that keeps more of the same backup. */
export function keepIfAnyKeeps(decisions: Decisions, others: Decisions): Decisions {
  const rank = ({ verdict, isWithoutWal }: BackupRetentionDecision): number =>
    verdict === 'delete' ? 0 : isWithoutWal === true ? 1 : 2;
  const merged = new Map(decisions.map((each) => [each.id, each]));
  for (const other of others) {
    if (rank(other) > rank(merged.get(other.id) ?? other)) merged.set(other.id, other);
  }
  return [...merged.values()];
}

/** A backup has its dates from the server that took it, but its ID from the operator leader. */
function dateByLeader<Backup extends DatedBackup>(backup: Backup): Backup {
  const shiftMs = parseBackupIdTime(backup.id) - Date.parse(backup.startedAt);
  const shift = (at: string): string => new Date(Date.parse(at) + shiftMs).toISOString();
  return Math.abs(shiftMs) > CLOCK_TOLERANCE_MS
    ? { ...backup, startedAt: shift(backup.startedAt), stoppedAt: shift(backup.stoppedAt) }
    : backup;
}

/** If a backup is dated after `nowMs`, its period is unknown. It is kept, and displaces no other. */
function keepForTiersAt(
  nowMs: number,
  archive: PrunableArchive,
  rules: OffSiteRetentionSpec,
): Decisions {
  const isAhead = ({ startedAt }: DatedBackup): boolean => Date.parse(startedAt) > nowMs;
  const candidates = hasTiers(rules) ? listTierCandidates(archive) : [];
  if (!candidates.some(isAhead)) return [];
  const chains = listCompleteChains(candidates);
  return [
    ...selectTierBackups(
      candidates.filter((each) => !isAhead(each)),
      rules,
    ).keys(),
    ...candidates.filter(isAhead).flatMap(({ id }) => [id, ...(chains.get(id) ?? [])]),
  ].map((id) => ({ id, verdict: 'keep', because: CLOCKS_DISAGREE, isWithoutWal: true }));
}
