/**
 * The marker of a standby that has run as a primary without pgswarm. It is in the data directory, so a
 * rewind or reclone removes it.
 */
import { dirname, join } from 'node:path';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';
import { type Lsn } from '../../core/postgres/lsn';
import { type ControlData } from '../../core/model/protocol';
import { isInTimelineHistory, timelineHistoryFileName } from '../../core/postgres/timelines';
import { type TimelineHistoryEntry, type WalPosition } from '../../core/postgres/replication-types';
import { type ManualPromotion, MANUAL_PROMOTION } from '../../adapters/stored/manual-runs';

export const manualPromotionMarkerPath = (walDirectory: string): string =>
  join(walDirectory, '..', MANUAL_PROMOTION.name);

export async function readManualPromotion(walDirectory: string): Promise<ManualPromotion | null> {
  return await MANUAL_PROMOTION.read(dirname(walDirectory));
}

export async function recordManualPromotion(
  walDirectory: string,
  promotion: ManualPromotion,
): Promise<void> {
  await MANUAL_PROMOTION.write(dirname(walDirectory), promotion);
}

export const readManualTimeline = async (walDirectory: string): Promise<number | null> =>
  (await readManualPromotion(walDirectory))?.timeline ?? null;

/** Whether a timeline may have WAL that only this data directory knows, and must not be archived from it. */
export const isManualTimeline = async (walDirectory: string, timeline: number): Promise<boolean> =>
  timeline >= ((await readManualTimeline(walDirectory)) ?? Infinity);

export const readHistoryText = async (walDirectory: string, timeline: number): Promise<string> =>
  (await readTextFileIfExists(join(walDirectory, timelineHistoryFileName(timeline)))) ?? '';

/** PostgreSQL reads 0/0 as a missing position. */
const FIRST_LSN: Lsn = '0/1';

/**
 * Returns a position up to which the server's WAL is the cluster's. It may be too early, but never too late,
 * which would hide lost commits. `history` is that of the marker's timeline.
 */
export function findManualFork(
  { timeline, fromLsn: lsn }: ManualPromotion,
  history: readonly TimelineHistoryEntry[],
  control: Pick<ControlData, 'timeline' | 'checkpointLsn'>,
): WalPosition {
  if (lsn !== undefined) {
    // A standby can know of a timeline before its replay has reached it.
    const earlier = history.find((each) =>
      isInTimelineHistory({ timeline: each.timeline, lsn }, { timeline, history }),
    );
    return { timeline: earlier?.timeline ?? timeline, lsn };
  }
  const parent = history.at(-1);
  if (parent !== undefined) return { timeline: parent.timeline, lsn: parent.endLsn };
  // A promotion that has not written its history file has not written a checkpoint either.
  const isUnfinished = control.timeline < timeline;
  return { timeline: control.timeline, lsn: isUnfinished ? control.checkpointLsn : FIRST_LSN };
}
