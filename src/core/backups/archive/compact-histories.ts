/**
 * Encodes timeline histories for transfer between servers. Every history file repeats that of its
 * parent timeline, so their total size grows with the square of the number of timelines.
 */
import { type TimelineHistoryFiles } from '../../postgres/timelines';
import { type TimelineHistoryEntry } from '../../postgres/replication-types';

type History = readonly TimelineHistoryEntry[];

/**
 * Maps each timeline to its history. A single entry stands for the history of that entry's
 * timeline, followed by the entry itself. An array is a complete history.
 */
export type CompactHistories = Readonly<Record<number, History | TimelineHistoryEntry>>;

/** Replaces every history that extends the history of its parent with its last entry. */
export function compactHistories(histories: TimelineHistoryFiles): CompactHistories {
  const compact: Record<number, History | TimelineHistoryEntry> = {};
  for (const [key, history] of Object.entries(histories)) {
    const timeline = Number(key);
    const last = history.at(-1);
    const isExtension =
      last !== undefined &&
      last.timeline < timeline &&
      extendsHistoryByOne(history, histories[last.timeline]);
    compact[timeline] = isExtension ? last : history;
  }
  return compact;
}

/** Whether two sets of histories have the same contents. */
export function areHistoriesEqual(one: TimelineHistoryFiles, other: TimelineHistoryFiles): boolean {
  return JSON.stringify(compactHistories(one)) === JSON.stringify(compactHistories(other));
}

/** The inverse of `compactHistories`. Throws if the history of a parent timeline is missing. */
export function expandHistories(compact: CompactHistories): TimelineHistoryFiles {
  const histories: Record<number, History> = {};
  // Integer keys are enumerated in ascending order, so parents are expanded first.
  for (const [key, value] of Object.entries(compact)) {
    if (!('timeline' in value)) {
      histories[Number(key)] = value;
      continue;
    }
    const parent = histories[value.timeline];
    if (parent === undefined) {
      throw new Error(
        `the history of timeline ${key} refers to unknown timeline ${value.timeline}`,
      );
    }
    histories[Number(key)] = parent.concat(value);
  }
  return histories;
}

export const extendsHistoryByOne = (history: History, parent: History | undefined): boolean =>
  parent?.length === history.length - 1 &&
  parent.every(({ timeline, endLsn }, index) => {
    const entry = history[index];
    return entry?.timeline === timeline && entry.endLsn === endLsn;
  });
