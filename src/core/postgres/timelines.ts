/**
 * Finds where the timeline histories of two servers diverge. A promotion starts a new timeline and
 * writes a history file that lists each ancestor timeline and its switch point (see "Timelines" in
 * the PostgreSQL manual).
 */
import { compareLsn, type Lsn, normalizeLsn } from './lsn';
import { parseAbandonedTimeline } from './abandoned-timeline';
import {
  type TimelineHistoryEntry,
  type AbandonedTimeline,
  type WalPosition,
} from './replication-types';
import { hasWalGapNote } from './wal-gap';

/** A server's current timeline and its ancestors, oldest first. */
export interface TimelineHistory {
  readonly timeline: number;
  readonly history: readonly TimelineHistoryEntry[];
}

/** A range of WAL on one timeline. If `endLsn` is null, it extends to the end of WAL. */
export interface TimelineRange {
  readonly timeline: number;
  readonly fromLsn: Lsn;
  readonly endLsn: Lsn | null;
}

/** The contents of the known history files, keyed by timeline. Timeline 1 has no history file. */
export type TimelineHistoryFiles = Readonly<Record<number, readonly TimelineHistoryEntry[]>>;

/** The last WAL position that two servers have in common. */
export type ForkPoint = TimelineHistoryEntry;

const BEGINNING: Lsn = '0/0';

/**
 * Parses a history file, whose lines are `<timeline> <switch point> <reason>`. If a recovery ends
 * before its target timeline begins, PostgreSQL lists that timeline although the server never
 * reached it (timeline.c, `writeTimeLineHistory`). Such entries are removed.
 */
export function parseTimelineHistory(text: string): readonly TimelineHistoryEntry[] {
  const named = text.split('\n').flatMap((line) => {
    const match = /^\s*(\d+)\s+([0-9A-Fa-f]+\/[0-9A-Fa-f]+)/.exec(line);
    const abandoned = parseAbandonedTimeline(line);
    return match?.[2] === undefined
      ? []
      : [
          {
            timeline: Number(match[1]),
            endLsn: normalizeLsn(match[2]),
            ...(abandoned && { abandoned }),
            ...(hasWalGapNote(line) && { hasGap: true as const }),
          },
        ];
  });
  let entries: TimelineHistoryEntry[] = [];
  for (const left of named) {
    const beganLsn = entries.at(-1)?.endLsn ?? BEGINNING;
    if (compareLsn(left.endLsn, beganLsn) < 0) entries = [...truncateHistory(entries, left.endLsn)];
    else entries.push(left);
  }
  return entries;
}

/** Truncates a history at `endLsn`. */
const truncateHistory = (
  entries: readonly TimelineHistoryEntry[],
  endLsn: Lsn,
): readonly TimelineHistoryEntry[] =>
  entries
    .filter((_, index) => compareLsn(entries[index - 1]?.endLsn ?? BEGINNING, endLsn) < 0)
    .map((each) =>
      compareLsn(each.endLsn, endLsn) < 0 ? each : { timeline: each.timeline, endLsn },
    );

/** Lists the timelines that restores have replaced, in the order of those restores. */
export const listAbandonedTimelines = (
  histories: TimelineHistoryFiles,
): readonly (AbandonedTimeline & { readonly successor: number })[] =>
  Object.entries(histories).flatMap(([successor, history]) => {
    const abandoned = history.at(-1)?.abandoned;
    return abandoned === undefined ? [] : { ...abandoned, successor: Number(successor) };
  });

/** Lists the timelines that descend from one, each with the LSN at which its history leaves it. */
export const listForks = (
  timeline: number,
  histories: TimelineHistoryFiles,
): readonly WalPosition[] =>
  Object.entries(histories).flatMap(([descendant, history]) => {
    const entry = history.find((each) => each.timeline === timeline);
    return entry === undefined ? [] : { timeline: Number(descendant), lsn: entry.endLsn };
  });

/** The name of a timeline's history file. Timeline 1 has none. */
export const timelineHistoryFileName = (timeline: number): string =>
  `${timeline.toString(16).toUpperCase().padStart(8, '0')}.history`;

/**
 * Returns the WAL range of each timeline in the lineage, oldest first. The last range is
 * open-ended.
 */
export function timelineRanges({ timeline, history }: TimelineHistory): readonly TimelineRange[] {
  return [...history, { timeline, endLsn: null }].map((each, index) => ({
    timeline: each.timeline,
    fromLsn: history[index - 1]?.endLsn ?? BEGINNING,
    endLsn: each.endLsn,
  }));
}

/** Whether an LSN on a given timeline is part of the lineage. */
export const isInTimelineHistory = (
  { timeline, lsn }: { readonly timeline: number; readonly lsn: Lsn },
  lineage: TimelineHistory,
): boolean =>
  timelineRanges(lineage).some(
    (range) =>
      range.timeline === timeline &&
      compareLsn(range.fromLsn, lsn) <= 0 &&
      (range.endLsn === null || compareLsn(lsn, range.endLsn) <= 0),
  );

/**
 * Returns a timeline's lineage, based on its own history file or that of a descendant. Returns null
 * if neither file exists. In contrast, PostgreSQL assumes that a timeline without a history file
 * has no parents (timeline.c, `readTimeLineHistory`).
 */
export function findTimelineHistory(
  timeline: number,
  histories: TimelineHistoryFiles,
): TimelineHistory | null {
  if (timeline === 1) return { timeline, history: [] };
  const own = histories[timeline];
  if (own !== undefined && own.length > 0) return { timeline, history: own };
  for (const descendant of Object.values(histories)) {
    const at = descendant.findIndex((left) => left.timeline === timeline);
    if (at >= 0) return { timeline, history: descendant.slice(0, at) };
  }
  return own === undefined ? null : { timeline, history: own };
}

/**
 * Returns the lineage of the highest timeline that has a consistent history. A history is
 * consistent if its timeline IDs and LSNs are in ascending order and it matches the known histories
 * of its ancestors.
 *
 * The result can differ from PostgreSQL's `latest`. PostgreSQL probes for history files, starting
 * at `<current + 1>.history`, until one is missing. Only then does it check that the last timeline
 * descends from the current one (timeline.c, `findNewestTimeLine`). A recovery that starts on
 * timeline 2 thus fails with a FATAL error if timeline 3 branched off from timeline 1. pgswarm
 * therefore specifies the target timeline by number.
 */
export function newestTimelineHistory(histories: TimelineHistoryFiles): TimelineHistory {
  const known = newestLineageCache.get(histories);
  if (known !== undefined) return known;
  const lineage = findNewest(histories);
  newestLineageCache.set(histories, lineage);
  return lineage;
}

/**
 * The newest lineage is cached because it is needed for every archived file, and the cost of
 * computing it grows with every switchover.
 */
const newestLineageCache = new WeakMap<TimelineHistoryFiles, TimelineHistory>();

function findNewest(histories: TimelineHistoryFiles): TimelineHistory {
  const newest = Object.keys(histories)
    .map(Number)
    .toSorted((a, b) => b - a)
    .find((timeline) => isConsistentHistory(timeline, histories));
  return { timeline: newest ?? 1, history: histories[newest ?? 1] ?? [] };
}

/**
 * Finds the point at which two timeline histories diverge. Returns `endless` if both are still on
 * the same timeline, and `unrelated` if they have no WAL in common.
 */
export function findForkPoint(
  one: TimelineHistory,
  other: TimelineHistory,
): ForkPoint | 'endless' | 'unrelated' {
  const [a, b] = [timelineRanges(one), timelineRanges(other)];
  const different = a.findIndex((range, index) => !isSameStart(range, b[index]));
  const shared = different < 0 ? a.length : different;
  const last = a[shared - 1];
  if (last === undefined) return 'unrelated';
  const endLsn = earlier(last.endLsn, b[shared - 1]?.endLsn ?? null);
  return endLsn === null ? 'endless' : { timeline: last.timeline, endLsn };
}

/** A server's WAL ranges after the fork, one per timeline. */
export function timelineRangesAfterFork(
  own: TimelineHistory,
  fork: ForkPoint,
): readonly TimelineRange[] {
  const all = timelineRanges(own);
  const at = all.findIndex(({ timeline }) => timeline === fork.timeline);
  return all
    .slice(at)
    .map((each, index) => (index === 0 ? { ...each, fromLsn: fork.endLsn } : each))
    .filter(({ fromLsn, endLsn }) => endLsn === null || compareLsn(fromLsn, endLsn) < 0);
}

/**
 * Whether two ranges have the same timeline ID and start LSN. The ID alone is not enough, because
 * diverged servers can use the same ID for different timelines.
 */
function isSameStart(a: TimelineRange, b: TimelineRange | undefined): boolean {
  return b?.timeline === a.timeline && compareLsn(a.fromLsn, b.fromLsn) === 0;
}

function earlier(a: Lsn | null, b: Lsn | null): Lsn | null {
  if (a === null || b === null) return a ?? b;
  return compareLsn(a, b) <= 0 ? a : b;
}

function isConsistentHistory(timeline: number, histories: TimelineHistoryFiles): boolean {
  const history = histories[timeline] ?? [];
  return history.every((left, index) => {
    const next = history[index + 1];
    // An empty history is the placeholder of a reserved timeline.
    const known = histories[left.timeline] ?? [];
    return (
      left.timeline < (next?.timeline ?? timeline) &&
      (next === undefined || compareLsn(left.endLsn, next.endLsn) <= 0) &&
      (known.length === 0 || isSameHistory(known, history.slice(0, index)))
    );
  });
}

const isSameHistory = (
  one: readonly TimelineHistoryEntry[],
  other: readonly TimelineHistoryEntry[],
): boolean =>
  one.length === other.length &&
  one.every(({ timeline, endLsn }, index) => {
    const same = other[index];
    return same?.timeline === timeline && compareLsn(same.endLsn, endLsn) === 0;
  });
