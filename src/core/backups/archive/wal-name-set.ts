/** A set of names that stores WAL segment names as ranges, so that it may contain millions. */
import { containsSegment, countSegments, iterateSegments, withSegment } from './inventory';
import { type SegmentInventory } from '../../model/types/archive';
import { formatSegmentName, parseWalSegmentName } from './wal-files';

export class WalNameSet implements Iterable<string> {
  readonly #segmentBytes: number;
  #segments: SegmentInventory = [];
  readonly #others = new Set<string>();

  constructor(segmentBytes: number) {
    this.#segmentBytes = segmentBytes;
  }

  get size(): number {
    return countSegments(this.#segments) + this.#others.size;
  }

  has(name: string): boolean {
    const segment = parseWalSegmentName(name, this.#segmentBytes);
    return segment === null ? this.#others.has(name) : containsSegment(this.#segments, segment);
  }

  add(name: string): void {
    this.#set(name, true);
  }

  delete(name: string): void {
    if (this.#segments.length > 0 || this.#others.size > 0) this.#set(name, false);
  }

  /** Yields the current members: first the other names, then the segments in ascending order. */
  *[Symbol.iterator](): Generator<string> {
    const segments = this.#segments;
    yield* [...this.#others];
    for (const segment of iterateSegments(segments)) {
      yield formatSegmentName(segment, this.#segmentBytes);
    }
  }

  #set(name: string, isMember: boolean): void {
    const segment = parseWalSegmentName(name, this.#segmentBytes);
    if (segment !== null) this.#segments = withSegment(this.#segments, segment, isMember);
    else if (isMember) this.#others.add(name);
    else this.#others.delete(name);
  }
}
