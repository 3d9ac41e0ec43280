/** Reads from the WAL where a recovery must end. `evaluateRecovery` compares the result with it. */
import { type BaseBackup } from '../../core/backups/archive/backups';
import { advanceLsn, type Lsn } from '../../core/postgres/lsn';
import { hasReached, latestPosition, positionAt } from '../../core/postgres/position';
import { listAbandonedTimelines, newestTimelineHistory } from '../../core/postgres/timelines';
import { formatAcceptDataLossHint } from '../../core/backups/restore/later-wal';
import {
  type ExpectedReplayEnd,
  previousRecordEndLsn,
} from '../../core/backups/restore/replay-range';
import { type RecoveryStopPoint } from '../../core/backups/restore/stop-point';
import { type RestoreTarget } from '../../core/model/types/restore';
import { type RecoveryWalBounds } from '../archive/recovery-source';
import { type EndOfRecords, type WalReader } from './wal-records';

interface RecoveryToPredict {
  readonly target: RestoreTarget & { readonly timeline: number };
  readonly wal: RecoveryWalBounds;
  readonly backup: Pick<BaseBackup, 'stopLsn'>;
  readonly isBehindAll: boolean;
  readonly stop: RecoveryStopPoint | undefined;
}

type Prediction = ExpectedReplayEnd | { readonly because: string };

/** Fails if the recovery needs the last records, and they are unreadable. */
export async function predictReplayEnd(
  recovery: RecoveryToPredict,
  records: WalReader,
): Promise<Prediction> {
  const { target, wal, backup, isBehindAll } = recovery;
  const { point, timeline } = target;
  const endBefore = (lsn: Lsn): Lsn => previousRecordEndLsn(lsn, wal.segmentBytes);
  const findEnd = async (): Promise<EndOfRecords> =>
    (await records.findEnd(wal)) ?? { lsn: backup.stopLsn, damage: null };
  if (point.kind === 'immediate') {
    return { timeline, lsn: endBefore(backup.stopLsn), maxLsn: backup.stopLsn };
  }
  const stop = recovery.stop ?? (await findStopAtLsn(recovery, records));
  const next = stop?.isIncluded ? await records.firstFrom(wal, advanceLsn(stop.lsn, 1)) : stop?.lsn;
  const maxLsn = next == null ? null : endBefore(next);
  if (point.kind === 'lsn' && (stop?.isIncluded !== true || isBehindAll)) {
    // The record at the target may have been cut off by a crash, or be unreadable.
    const expected = { timeline, lsn: endBefore(point.lsn), maxLsn };
    const end = isBehindAll ? await findEnd() : null;
    return end === null ||
      hasReached(positionAt(wal, end.lsn), expected, { diverged: false, unknown: false })
      ? expected
      : expectAllWal(recovery, end);
  }
  if (stop === null) return expectAllWal(recovery, await findEnd());
  return { timeline, lsn: stop.isIncluded ? advanceLsn(stop.lsn, 1) : endBefore(stop.lsn), maxLsn };
}

/**
 * Replay stops before or after the first record that begins at the target LSN or later
 * (xlogrecovery.c, `recoveryStopsBefore` and `recoveryStopsAfter`).
 */
async function findStopAtLsn(
  { target: { point, timeline, isExclusive }, wal, isBehindAll }: RecoveryToPredict,
  records: WalReader,
): Promise<RecoveryStopPoint | null> {
  const lsn = point.kind === 'lsn' && !isBehindAll ? await records.firstFrom(wal, point.lsn) : null;
  return lsn === null ? null : { timeline, lsn, isIncluded: !isExclusive };
}

function expectAllWal(
  { target: { timeline }, wal, backup }: RecoveryToPredict,
  end: EndOfRecords,
): Prediction {
  const { lsn } = latestPosition(positionAt(wal, end.lsn), positionAt(wal, backup.stopLsn));
  // Only a timeline that has ended can have an unfinished segment in an archive.
  const continues =
    timeline === newestTimelineHistory(wal.histories).timeline ||
    listAbandonedTimelines(wal.histories).some(
      (each) =>
        each.timeline === timeline &&
        !hasReached({ timeline, lsn }, positionAt(each, each.endLsn ?? lsn), {
          diverged: false,
          unknown: false,
        }),
    );
  const damage =
    end.damage ??
    (end.isPadded === true && continues ? 'the rest of the segment has no records' : null);
  if (damage === null) return { timeline, lsn, maxLsn: null };
  return {
    because: `could not read the WAL after ${end.lsn}: ${damage}. ${formatAcceptDataLossHint({ timeline, lsn })}`,
  };
}
