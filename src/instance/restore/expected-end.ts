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

interface PlannedRecovery {
  readonly target: RestoreTarget & { readonly timeline: number };
  readonly wal: RecoveryWalBounds;
  readonly backup: BaseBackup;
  readonly isBehindAll: boolean;
  readonly stop: RecoveryStopPoint | undefined;
}

type Prediction = ExpectedReplayEnd | { readonly because: string };

/** Fails if the recovery needs the last records, and they are unreadable. */
export async function predictReplayEnd(
  recovery: PlannedRecovery,
  records: WalReader,
): Promise<Prediction> {
  const {
    target: { point, timeline },
    wal,
    backup,
    isBehindAll,
    stop,
  } = recovery;
  const atLeast = (lsn: Lsn): ExpectedReplayEnd => ({ timeline, lsn, isExact: false });
  const findEnd = async (): Promise<EndOfRecords> =>
    (await records.findEnd(wal)) ?? { lsn: backup.stopLsn, damage: null };
  if (point.kind === 'immediate') return atLeast(backup.stopLsn);
  if (point.kind === 'lsn') {
    const lsn = previousRecordEndLsn(point.lsn, wal.segmentBytes);
    const end = isBehindAll ? await findEnd() : null;
    return end === null ||
      hasReached(positionAt(wal, end.lsn), { timeline, lsn }, { diverged: false, unknown: false })
      ? atLeast(lsn)
      : expectAllWal(recovery, end);
  }
  if (stop === undefined) return expectAllWal(recovery, await findEnd());
  if (stop.isIncluded) return atLeast(advanceLsn(stop.lsn, 1));
  return { timeline, lsn: previousRecordEndLsn(stop.lsn, wal.segmentBytes), isExact: true };
}

function expectAllWal(
  { target: { timeline }, wal, backup }: PlannedRecovery,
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
  if (damage === null) return { timeline, lsn, isExact: false };
  return {
    because: `could not read the WAL after ${end.lsn}: ${damage}. ${formatAcceptDataLossHint({ timeline, lsn })}`,
  };
}
