/**
 * Plans how to reach a recovery target, or explains why it is unreachable, before anything is
 * changed.
 */
import { selectBaseBackups, selectVerifiedBackups } from '../../core/backups/archive/backups';
import {
  chooseBackup,
  describeUnreachableRecoveryTarget,
  type RestorableArchive,
  type RestoreRequest,
  withPosition,
} from '../../core/backups/archive/choose-backup';
import { filterSegmentsFrom } from '../../core/backups/archive/inventory';
import { type SegmentInventory } from '../../core/model/types/archive';
import { segmentNumberAtLsn } from '../../core/backups/archive/wal-files';
import { OperatingError, errorMessage } from '../../core/base/errors';
import { describeOtherSystemAt } from '../../core/backups/earlier-systems/history';
import { type WalPosition } from '../../core/postgres/replication-types';
import {
  walPositionsFromBackups,
  incompleteRestoreReason,
  type SelectedBackup,
  type ArchiveWithKnownPositions,
} from '../../core/backups/restore/later-wal';
import { describeCorruptWal } from '../../core/backups/restore/lost-wal';
import {
  computeWalReplayRange,
  type ExpectedReplayEnd,
} from '../../core/backups/restore/replay-range';
import { describeRecoveryTarget } from '../../core/backups/restore/target';
import { type RestoreTarget } from '../../core/model/types/restore';
import { type Reason } from '../../core/base/reasons';
import { type AvailableWal } from '../archive/archive';
import { type RecoveryWalBounds } from '../archive/recovery-source';
import { type BackupCatalogue } from '../backup/catalogue';
import { describeOmittedBranch } from './commit-search';
import { predictReplayEnd } from './expected-end';
import { locateTime, type TimeLocation } from './locate-time';
import { resolveRecoveryTarget } from './resolve-target';
import { type WalReader } from './wal-records';

export interface RestorePlan {
  /** The ID of the backup to restore. */
  readonly backup: string;
  /**
   * The effective recovery target, with its timeline resolved to a number (see `newestTimelineHistory`). It
   * may differ from the requested target.
   */
  readonly target: RestoreTarget & { readonly timeline: number };
  /** The WAL that recovery may read. */
  readonly wal: RecoveryWalBounds;
  readonly expected: ExpectedReplayEnd;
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
    contents(): Promise<AvailableWal | null>;
    damaged?(): SegmentInventory;
  };
  readonly catalogue: Pick<BackupCatalogue, 'list'>;
  readonly records: WalReader;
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
  const replacement = describeOtherSystemAt(request, contents.system);
  if (replacement !== null) throw unreachable(request.target, replacement, 'OtherDatabase');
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

/** Resolves the target to a position, and only then chooses the backup, by that position. */
async function planWithin(
  restorable: ArchiveWithKnownPositions,
  requested: RestoreRequest,
  { records, completeUntilMs = null }: RestoreSources,
): Promise<RestorePlan> {
  const { point } = requested.target;
  const { histories } = restorable;
  const located =
    point.kind === 'time'
      ? await locateTime(requested, point.time, { archive: restorable, records })
      : null;
  if (located !== null && 'because' in located) {
    throw unreachable(requested.target, located.because);
  }
  const request = located?.request ?? requested;
  const first = located?.choice ?? choose(request, restorable);
  if (point.kind === 'latest') requireAllWal(request, first, restorable);
  const resolution = await resolveRecoveryTarget(request, {
    choice: first,
    beforeLsn: located?.beforeLsn,
    wal: first.wal,
    histories,
    records,
    completeUntilMs,
  });
  if (resolution.kind === 'refused') {
    const because = describeUnreachableRecoveryTarget(resolution.because, request, restorable);
    const code = resolution.isInGap ? 'TargetUnreachable' : 'TargetNotReached';
    throw unreachable(request.target, because, code);
  }
  const isBehindAll = resolution.isBehindAll === true;
  if (point.kind === 'time' && isBehindAll) requireAllWal(request, first, restorable);
  const target = { ...resolution.request.target, timeline: first.timeline };
  const searchedLsn = resolution.stop?.lsn ?? first.replayRange.untilLsn;
  const lsn = target.point.kind === 'lsn' ? target.point.lsn : searchedLsn;
  const choice = choose(withPosition({ ...request, target }, lsn), restorable);
  const wal = { ...computeWalReplayRange(target, choice, restorable), histories };
  const expected = await predictReplayEnd(
    { target, wal, isBehindAll, backup: choice.backup, stop: resolution.stop },
    records,
  );
  if ('because' in expected) throw unreachable(request.target, expected.because, 'WalDamaged');
  const caveats = [
    await describeTimelineChoice(located, expected, restorable, records),
    resolution.caveat,
  ];
  const caveat = caveats.filter((each) => each !== null).join('; ') || null;
  return { backup: choice.backup.id, target, wal, expected, caveat, isBehindAll };
}

async function describeTimelineChoice(
  located: TimeLocation | null,
  stop: WalPosition,
  archive: RestorableArchive,
  records: WalReader,
): Promise<string | null> {
  if (located === null) return null;
  const { abandoned, request } = located;
  if (abandoned !== undefined) {
    return `clients used timeline ${abandoned.timeline} at that time, until a restore replaced it at ${new Date(abandoned.untilMs).toISOString()}`;
  }
  const { point, timeline } = request.target;
  if (point.kind !== 'time' || timeline !== 'latest') return null;
  return await describeOmittedBranch(records, archive, stop, point.time).catch(
    (error: unknown) =>
      `could not check earlier timelines for commits at that time: ${errorMessage(error)}`,
  );
}

function requireAllWal(
  request: RestoreRequest,
  choice: SelectedBackup,
  restorable: ArchiveWithKnownPositions,
): void {
  const because = incompleteRestoreReason(request, choice, restorable);
  if (because === null) return;
  throw unreachable(request.target, because, 'WalMissing');
}

function choose(request: RestoreRequest, restorable: RestorableArchive): SelectedBackup {
  const choice = chooseBackup(request, restorable);
  if (choice.kind === 'chosen') return choice;
  throw unreachable(request.target, choice.because);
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
