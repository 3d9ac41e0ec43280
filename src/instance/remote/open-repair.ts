/** Marks damaged uploads of the open segment as replaced. See core/remote/replacements.ts. */
import { type WalEnd } from '../../core/archive/archive-lag';
import { parseSegment } from '../../core/archive/wal-files';
import { lsnBytes } from '../../core/postgres/lsn';
import { OPEN_SEGMENT_PREFIX } from '../../core/remote/items';
import { isUploadReplaced, replacementMarker } from '../../core/remote/replacements';
import { type WorkerRun } from '../workers/worker';
import { type OffSiteLocation } from './location';
import { type OpenSegmentUploader } from './open-upload';

export class OpenSegmentRepairer {
  readonly #location: OffSiteLocation;
  readonly #open: OpenSegmentUploader;
  /**
   * Maps each damaged upload's ID to the LSN that its replacement must reach: the primary's LSN
   * after the damage was detected.
   */
  readonly #targets = new Map<string, WalEnd>();

  constructor(location: OffSiteLocation, open: OpenSegmentUploader) {
    this.#location = location;
    this.#open = open;
  }

  async run(primary: WalEnd | null, work: WorkerRun): Promise<void> {
    const { index, remote, segmentBytes } = this.#location;
    const { own } = this.#open;
    if (own?.key !== 'current' || primary === null) return;
    const segment = parseSegment(own.item.slice(OPEN_SEGMENT_PREFIX.length), segmentBytes);
    if (segment?.timeline !== primary.timeline) return;
    const bytes = this.#open.bytesOf(own);
    const end = BigInt(segment.number) * BigInt(segmentBytes) + BigInt(bytes);
    const damaged = index
      .runs(own.item)
      .filter((run) => run.damagedPart !== null && !isUploadReplaced(run, bytes, index.metadata));
    if (damaged.length === 0) this.#targets.clear();
    for (const run of damaged) {
      const target = this.#targets.get(run.id) ?? primary;
      this.#targets.set(run.id, target);
      if (end < lsnBytes(target.lsn)) continue;
      const item = replacementMarker(run, bytes);
      const part = { item, run: remote.newRun(), index: 0, isLast: true };
      await this.#location.put(part, Buffer.alloc(0), work);
    }
  }
}
