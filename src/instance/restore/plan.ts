/**
 * Plans how to reach a recovery target, or explains why it is unreachable, before anything is
 * changed.
 */
import { selectBaseBackups, selectVerifiedBackups } from '../../core/archive/backups';
import {
  chooseBackup,
  describeUnreachableRecoveryTarget,
  type RestorableArchive,
  type RestoreRequest,
} from '../../core/archive/choose-backup';
import { filterSegmentsFrom } from '../../core/archive/inventory';
import { type SegmentInventory } from '../../core/archive/types';
import { segmentNumberAtLsn } from '../../core/archive/wal-files';
import { OperatingError } from '../../core/errors';
import { type Lsn } from '../../core/postgres/lsn';
import {
  walPositionsFromBackups,
  incompleteRestoreReason,
  type SelectedBackup,
  type ArchiveWithKnownPositions,
} from '../../core/restore/later-wal';
import { describeCorruptWal } from '../../core/restore/lost-wal';
import { computeWalReplayRange } from '../../core/restore/replay-range';
import { describeRecoveryTarget } from '../../core/restore/target';
import { type RestoreTarget } from '../../core/restore/types';
import { type Reason } from '../../core/reasons';
import { type RecoveryWalBounds } from '../archive/recovery-source';
import { type BackupCatalogue } from '../backup/catalogue';
import { resolveRecoveryTarget } from './resolve-target';
import { type WalReader } from './wal-records';

export interface RestorePlan {
  /**
   * IDs of the backups to try, in order. If the WAL was not searched beforehand, an older backup is
   * tried when recovery does not find the target transaction or restore point.
   */
  readonly backups: readonly string[];
  /**
   * The effective recovery target, with its timeline resolved to a number (see `newestTimelineHistory`). It
   * may differ from the requested target.
   */
  readonly target: RestoreTarget & { readonly timeline: number };
  /** The WAL that recovery may read. */
  readonly wal: RecoveryWalBounds;
  /** The end of the available WAL. Recovery stops earlier if it encounters a gap. */
  readonly walEndsAtLsn: Lsn | null;
  /** The end of the WAL in a partially archived open segment. See `ReplayRange`. */
  readonly openEndLsn: Lsn | null;
  /** The furthest LSN that replay can reach when starting from the first backup in the list. */
  readonly reachableLsn: Lsn;
  /** A warning about the target for the user, or null. */
  readonly caveat: string | null;
  /**
   * True if the search found no WAL record after the target. The target is still passed to
   * PostgreSQL, and recovery is retargeted to the end of WAL only if PostgreSQL does not find it
   * either.
   */
  readonly isBehindAll: boolean;
}

export interface RestoreSources {
  readonly archive: {
    contents(): Promise<Omit<ArchiveWithKnownPositions, 'backups'> | null>;
    damaged?(): SegmentInventory;
  };
  readonly catalogue: Pick<BackupCatalogue, 'list'>;
  /** If absent, the WAL is not searched for the target beforehand. */
  readonly records?: WalReader;
  /** The time up to which every commit has been or will be archived, or null if unknown. */
  readonly completeUntilMs?: number | null;
}

/**
 * Plans a restore to the recovery target. Throws `TargetUnreachable` if no backup can reach the
 * target, and `TargetNotReached` if the target is not in the WAL. Both errors describe the
 * reachable range. Throws `WalMissing` if replaying all available WAL would omit later commits.
 */
export async function planRestore(
  request: RestoreRequest,
  sources: RestoreSources,
): Promise<RestorePlan> {
  const { archive, catalogue } = sources;
  const [contents, { backups }] = [await archive.contents(), await catalogue.list()];
  if (contents === null) {
    const message = 'the instance manager has not opened the WAL archive yet. Try again later';
    throw new OperatingError('transient', 'NoDatabase', message);
  }
  const evidence = [...(contents.evidence ?? []), ...walPositionsFromBackups(backups)];
  const restorable = { ...contents, backups: selectBaseBackups(backups), evidence };
  const verified = selectVerifiedBackups(backups);
  try {
    return await planWithin({ ...restorable, backups: verified }, request, sources).catch(
      (error: unknown) => {
        // An unverified backup is the last resort. It is compared with its manifest when it is unpacked.
        const isRefusal = error instanceof OperatingError && error.kind === 'refused';
        if (!isRefusal || verified.length === restorable.backups.length) throw error;
        return planWithin(restorable, request, sources);
      },
    );
  } catch (error) {
    if (!(error instanceof OperatingError) || error.kind !== 'refused') throw error;
    // Fetch the list of damaged segments after planning, because the search for the target may have
    // found new damage.
    const damaged = archive.damaged?.() ?? [];
    const starts = restorable.backups.map(({ startLsn }) =>
      segmentNumberAtLsn(startLsn, restorable.segmentBytes),
    );
    const note = describeCorruptWal(
      filterSegmentsFrom(damaged, Math.min(...starts)),
      restorable.segmentBytes,
    );
    throw note === '' ? error : new OperatingError('refused', error.code, error.message + note);
  }
}

async function planWithin(
  restorable: ArchiveWithKnownPositions,
  request: RestoreRequest,
  { records, completeUntilMs = null }: RestoreSources,
): Promise<RestorePlan> {
  const choice = choose(request, restorable);
  const { kind } = request.target.point;
  if (kind === 'latest') requireAllWal(request, choice, restorable);
  if (records === undefined) return buildPlan(request, choice, restorable, choice.caveat);
  const resolution = await resolveRecoveryTarget(request, {
    choice,
    records,
    segmentBytes: restorable.segmentBytes,
    completeUntilMs,
  });
  if (resolution.kind === 'refused') {
    const because = describeUnreachableRecoveryTarget(resolution.because, request, restorable);
    throw unreachable(request.target, because, 'TargetNotReached');
  }
  if (kind === 'time' && resolution.isBehindAll === true) {
    requireAllWal(request, choice, restorable);
  }
  const plan = buildPlan(
    resolution.request,
    choose(resolution.request, restorable),
    restorable,
    resolution.caveat,
  );
  return { ...plan, isBehindAll: resolution.isBehindAll === true };
}

function requireAllWal(
  request: RestoreRequest,
  choice: SelectedBackup,
  restorable: ArchiveWithKnownPositions,
): void {
  const because = incompleteRestoreReason(request, choice, restorable);
  if (because === null) return;
  const message = `could not restore to ${describeRecoveryTarget(request.target)}: ${because}`;
  throw new OperatingError('refused', 'WalMissing', message);
}

function choose(request: RestoreRequest, restorable: RestorableArchive): SelectedBackup {
  const choice = chooseBackup(request, restorable);
  if (choice.kind === 'chosen') return choice;
  throw unreachable(request.target, choice.because);
}

function buildPlan(
  { target }: RestoreRequest,
  choice: SelectedBackup,
  archive: RestorableArchive,
  caveat: string | null,
): RestorePlan {
  const { segmentBytes, histories } = archive;
  const { backup, fallbacks, timeline, replayRange } = choice;
  const { segments, ...ends } = computeWalReplayRange(target, choice, archive);
  const wal = { segmentBytes, segments, histories };
  const ids = [backup, ...fallbacks].map(({ id }) => id);
  const basePlan = { backups: ids, target: { ...target, timeline }, wal, ...ends };
  return { ...basePlan, reachableLsn: replayRange.untilLsn, caveat, isBehindAll: false };
}

const unreachable = (
  target: RestoreTarget,
  because: string,
  code: Reason = 'TargetUnreachable',
): OperatingError =>
  new OperatingError(
    'refused',
    code,
    `could not restore to ${describeRecoveryTarget(target)}: ${because}`,
  );
