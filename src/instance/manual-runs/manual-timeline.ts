/**
 * The marker of a standby that has run as a primary without pgswarm. It is in the data directory, so a
 * rewind or reclone removes it.
 */
import { join } from 'node:path';
import { readTextFileIfExists, writeFileDurably } from '../../adapters/postgres/durable-files';
import { type Lsn } from '../../core/postgres/lsn';
import { type ControlData } from '../../core/model/protocol';
import { isInTimelineHistory, timelineHistoryFileName } from '../../core/postgres/timelines';
import { type TimelineHistoryEntry, type WalPosition } from '../../core/postgres/replication-types';

export interface ManualPromotion {
  readonly timeline: number;
  /** Where the server left the cluster's WAL, if it did so without starting a new timeline. */
  readonly fromLsn?: Lsn;
  /** Set if the server may only have run as a standby. A comparison with its upstream decides that. */
  readonly isUnverified?: true;
}

const UNVERIFIED = 'unverified';

export const manualPromotionMarkerPath = (walDirectory: string): string =>
  join(walDirectory, '..', 'pgswarm-manual-promotion');

export async function readManualPromotion(walDirectory: string): Promise<ManualPromotion | null> {
  const text = await readTextFileIfExists(manualPromotionMarkerPath(walDirectory));
  if (text === null) return null;
  const [timeline, fromLsn, flag] = text.trim().split(' ');
  return {
    timeline: Number(timeline),
    ...(fromLsn === undefined ? {} : { fromLsn }),
    ...(flag === UNVERIFIED ? { isUnverified: true } : {}),
  };
}

export async function recordManualPromotion(
  walDirectory: string,
  { timeline, fromLsn, isUnverified }: ManualPromotion,
): Promise<void> {
  const fields = [timeline, fromLsn ?? [], isUnverified === true ? UNVERIFIED : []].flat();
  await writeFileDurably(manualPromotionMarkerPath(walDirectory), `${fields.join(' ')}\n`);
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
