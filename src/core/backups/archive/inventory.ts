/**
 * Sets of WAL segments, stored compactly as contiguous ranges. The sets are plain data so that they
 * can be serialized in reports. Segment numbers are comparable across a cluster, since all servers
 * use the segment size chosen by initdb.
 */
import { formatSegmentName, type WalSegment } from './wal-files';
import { type SegmentInventory, type SegmentRange } from '../../model/types/archive';

/** Builds an inventory. The segments may be unordered and contain duplicates. */
export function createSegmentInventory(segments: Iterable<WalSegment>): SegmentInventory {
  const numbers = new Map<number, number[]>();
  for (const { timeline, number } of segments) {
    const known = numbers.get(timeline);
    if (known === undefined) numbers.set(timeline, [number]);
    else known.push(number);
  }
  return [...numbers.keys()]
    .toSorted((a, b) => a - b)
    .flatMap((timeline) => groupIntoRanges(timeline, numbers.get(timeline) ?? []));
}

/** Returns the union of the inventories. The input ranges may be unordered and may overlap. */
export function mergeSegmentInventories(
  ...inventories: readonly (readonly SegmentRange[])[]
): SegmentInventory {
  const merged: SegmentRange[] = [];
  for (const range of sortRanges(inventories.flat())) {
    const last = merged.at(-1);
    if (last?.timeline === range.timeline && range.from <= last.to + 1) {
      merged[merged.length - 1] = { ...last, to: Math.max(last.to, range.to) };
    } else merged.push(range);
  }
  return merged;
}

/** Returns the segments that are in the first inventory but not in the second. */
export function subtractSegmentInventory(
  from: SegmentInventory,
  taken: SegmentInventory,
): SegmentInventory {
  const left: SegmentRange[] = [];
  forEachOverlap(from, taken, (range, overlaps) => {
    let next = range.from;
    for (const overlap of overlaps) {
      if (overlap.from > next) left.push({ ...range, from: next, to: overlap.from - 1 });
      next = overlap.to + 1;
    }
    if (next <= range.to) left.push({ ...range, from: next });
  });
  return left;
}

export function intersectSegmentInventories(
  one: SegmentInventory,
  other: SegmentInventory,
): SegmentInventory {
  const common: SegmentRange[] = [];
  forEachOverlap(one, other, (_, overlaps) => common.push(...overlaps));
  return common;
}

/** The segments numbered `lowest` or higher, on any timeline. */
export const filterSegmentsFrom = (inventory: SegmentInventory, lowest: number): SegmentInventory =>
  inventory
    .filter(({ to }) => to >= lowest)
    .map((range) => (range.from >= lowest ? range : { ...range, from: lowest }));

export const containsSegment = (inventory: SegmentInventory, segment: WalSegment): boolean =>
  searchSegment(inventory, segment).isFound;

/**
 * Adds or removes one segment without sorting the ranges again. Returns the same inventory if
 * nothing changes.
 */
export function withSegment(
  inventory: SegmentInventory,
  segment: WalSegment,
  isIncluded: boolean,
): SegmentInventory {
  const { at, isFound } = searchSegment(inventory, segment);
  if (isFound === isIncluded) return inventory;
  const range = [{ timeline: segment.timeline, from: segment.number, to: segment.number }];
  const start = Math.max(0, at - 1);
  const near = inventory.slice(start, at + 1);
  const changed = isIncluded
    ? mergeSegmentInventories(near, range)
    : subtractSegmentInventory(near, range);
  return inventory.toSpliced(start, near.length, ...changed);
}

/** Finds the range that contains a segment, or else the first range after it. */
function searchSegment(
  inventory: SegmentInventory,
  { timeline, number }: WalSegment,
): { readonly at: number; readonly isFound: boolean } {
  let [low, high] = [0, inventory.length - 1];
  while (low <= high) {
    const middle = (low + high) >> 1;
    const range = inventory[middle];
    if (range === undefined) break;
    if (isAfter(range, timeline, number)) high = middle - 1;
    else if (range.timeline < timeline || range.to < number) low = middle + 1;
    else return { at: middle, isFound: true };
  }
  return { at: low, isFound: false };
}

export function* iterateSegments(inventory: SegmentInventory): Generator<WalSegment> {
  for (const { timeline, from, to } of inventory) {
    for (let number = from; number <= to; number += 1) yield { timeline, number };
  }
}

export const countSegments = (inventory: SegmentInventory): number =>
  inventory.reduce((sum, { from, to }) => sum + to - from + 1, 0);

/**
 * Describes a segment range, for example `segment 00000001000000000000000A` or `7 segments from …
 * to …`.
 */
export function describeSegmentRange(range: SegmentRange, segmentBytes: number): string {
  const name = (number: number): string =>
    formatSegmentName({ timeline: range.timeline, number }, segmentBytes);
  if (range.from === range.to) return `segment ${name(range.from)}`;
  const count = range.to - range.from + 1;
  return `${count} segments from ${name(range.from)} to ${name(range.to)}`;
}

function groupIntoRanges(timeline: number, numbers: readonly number[]): SegmentRange[] {
  const ranges: { timeline: number; from: number; to: number }[] = [];
  // A typed array sorts numerically without a comparator, which is several times faster.
  for (const number of Float64Array.from(numbers).sort()) {
    const last = ranges.at(-1);
    if (last !== undefined && number <= last.to + 1) last.to = number;
    else ranges.push({ timeline, from: number, to: number });
  }
  return ranges;
}

/** Calls `visit` with each range and its intersection with `others`, in a single pass. */
function forEachOverlap(
  ranges: SegmentInventory,
  others: SegmentInventory,
  visit: (range: SegmentRange, overlaps: readonly SegmentRange[]) => void,
): void {
  let first = 0;
  for (const range of ranges) {
    while (isBefore(others[first], range)) first += 1;
    const overlaps: SegmentRange[] = [];
    for (let at = first; ; at += 1) {
      const other = others[at];
      if (other === undefined || isAfter(other, range.timeline, range.to)) break;
      const [from, to] = [Math.max(other.from, range.from), Math.min(other.to, range.to)];
      overlaps.push({ timeline: range.timeline, from, to });
    }
    visit(range, overlaps);
  }
}

/** Whether `range` lies entirely before `other`. */
const isBefore = (range: SegmentRange | undefined, other: SegmentRange): boolean =>
  range !== undefined &&
  (range.timeline < other.timeline || (range.timeline === other.timeline && range.to < other.from));

/** Whether `range` lies entirely after the given segment. */
const isAfter = (range: SegmentRange, timeline: number, number: number): boolean =>
  range.timeline > timeline || (range.timeline === timeline && range.from > number);

const sortRanges = (ranges: readonly SegmentRange[]): readonly SegmentRange[] =>
  ranges.toSorted((a, b) => a.timeline - b.timeline || a.from - b.from);
