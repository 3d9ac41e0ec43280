/** Tracks problems found by the last off-site restore drill until they are resolved. */
import { type ScratchRestoreResult } from '../../model/types/restore';
import { type RestoreDrillFinding } from '../../model/types/off-site';
import { type Reason } from '../../base/reasons';

/**
 * Drill failure reasons to ignore, because they are unrelated to the store's contents or are
 * already reported by the uploader.
 */
const INCONCLUSIVE: ReadonlySet<Reason> = new Set([
  'ClockWrong',
  'NoRoom',
  'PositionUnknown',
  'RemoteBusy',
  'RemoteDenied',
  'RemoteFailed',
  'RemoteMisconfigured',
  'RemoteMissing',
  'RemoteSecretMissing',
  'RemoteSecretUnusable',
  'RemoteUnreachable',
  'ServerGone',
  'SourceEmpty',
]);
const EXPLAINED_BY_DAMAGE: ReadonlySet<Reason> = new Set([
  'RestoreIncomplete',
  'SourceUnreadable',
  'TargetUnreachable',
  'WalMissing',
]);

const isInconclusive = (problem: ScratchRestoreResult['problem']): boolean =>
  problem !== null && INCONCLUSIVE.has(problem.reason);

export function updateDrillFinding(
  previous: RestoreDrillFinding | null,
  { id, at, isRemote, problem, damage }: ScratchRestoreResult,
): RestoreDrillFinding | null {
  if (isRemote !== true) return previous;
  if (damage === undefined) {
    return isInconclusive(problem)
      ? previous
      : { id, at, damage: null, failure: problem?.message ?? null };
  }
  const finding = { id, at, damage };
  if (damage.count > damage.parts.length) return { ...finding, failure: damage.message };
  if (problem === null) return { ...finding, failure: null };
  // If this drill stopped during the download, it cannot show that an earlier failure has been
  // fixed, so keep that failure.
  const hasStoppedEarly = isInconclusive(problem) || EXPLAINED_BY_DAMAGE.has(problem.reason);
  return { ...finding, failure: hasStoppedEarly ? (previous?.failure ?? null) : problem.message };
}

/**
 * Returns the problem found by the last off-site drill, unless it has been resolved. Damaged
 * objects are reported here only until the uploader has checked them. After that, any remaining
 * damage appears in the uploader's report.
 */
export function findUnresolvedDrillFailure(
  finding: RestoreDrillFinding | null,
  isChecked: boolean,
  cluster: string,
): { readonly reason: Reason; readonly because: string } | null {
  if (finding === null) return null;
  const { at, damage, failure } = finding;
  if (failure !== null) {
    const because = `a restore drill from the off-site copy failed: ${failure}. After correcting the cause, run: pgswarm drill ${cluster} --remote`;
    return { reason: 'RemoteDrillFailed', because };
  }
  if (damage === null || isChecked) return null;
  return {
    reason: 'RemoteDamaged',
    because: `the restore drill at ${at} found that ${damage.message}`,
  };
}
