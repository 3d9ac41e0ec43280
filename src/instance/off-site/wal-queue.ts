/**
 * The WAL files that are waiting to be uploaded. Segments are held as ranges, because a new store
 * can lack a million of them.
 */
import {
  countSegments,
  filterSegmentsFrom,
  mergeSegmentInventories,
  withSegment,
} from '../../core/backups/archive/inventory';
import { type SegmentInventory } from '../../core/model/types/archive';
import { type WalSegment } from '../../core/backups/archive/wal-files';
import { type WalFileLocation } from '../archive/archive-store';

export type QueuedWal = { readonly segment: WalSegment } | { readonly file: WalFileLocation };

export class WalUploadQueue {
  #segments: SegmentInventory = [];
  /** Files other than complete segments, keyed by path. */
  readonly #files = new Map<string, WalFileLocation>();

  get size(): number {
    return countSegments(this.#segments) + this.#files.size;
  }

  addSegments(segments: SegmentInventory): void {
    this.#segments = mergeSegmentInventories(this.#segments, segments);
  }

  add(item: QueuedWal): void {
    if ('segment' in item) this.#segments = withSegment(this.#segments, item.segment, true);
    else this.#files.set(item.file.path, item.file);
  }

  delete(item: QueuedWal): void {
    if ('segment' in item) this.#segments = withSegment(this.#segments, item.segment, false);
    else this.#files.delete(item.file.path);
  }

  /**
   * Returns the next upload without removing it. History files come first, followed by the segments
   * from `firstUrgent` onwards. Older segments follow newest first, so that the range of WAL in the
   * store never has a gap.
   */
  peek(firstUrgent: number): QueuedWal | null {
    const files = [...this.#files.values()];
    const history = files.find(({ stored }) => stored.file.kind === 'history');
    if (history !== undefined) return { file: history };
    const [urgent] = filterSegmentsFrom(this.#segments, firstUrgent);
    if (urgent !== undefined) {
      return { segment: { timeline: urgent.timeline, number: urgent.from } };
    }
    const file = files.at(-1);
    if (file !== undefined) return { file };
    const older = this.#segments.at(-1);
    return older === undefined ? null : { segment: { timeline: older.timeline, number: older.to } };
  }
}
