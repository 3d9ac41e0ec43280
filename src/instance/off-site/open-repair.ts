/**
 * Marks a damaged, incomplete or unreadable upload of the open WAL segment as replaced once an intact
 * upload contains at least as much WAL. Without this marker, the damaged upload would prevent a
 * restore to "latest" (see core/backups/off-site/replacements.ts).
 */
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { parseWalSegmentName, segmentStartLsn } from '../../core/backups/archive/wal-files';
import { advanceLsn } from '../../core/postgres/lsn';
import { hasReached, positionAt } from '../../core/postgres/position';
import { OPEN_SEGMENT_PREFIX } from '../../core/backups/off-site/items';
import { isUploadReplaced } from '../../core/backups/off-site/replacements';
import { hasUnknownLength } from '../../core/backups/off-site/store-index';
import { type WorkerRunContext } from '../workers/worker';
import { type OffSiteLocation } from './location';
import { type OpenSegmentUploader } from './open-upload';

export class OpenSegmentRepairer {
  readonly #location: OffSiteLocation;
  readonly #open: OpenSegmentUploader;
  /**
   * Maps each damaged upload's ID to the LSN that its replacement must reach: the primary's LSN
   * after the damage was detected.
   */
  readonly #targets = new Map<string, WalEndPosition>();

  constructor(location: OffSiteLocation, open: OpenSegmentUploader) {
    this.#location = location;
    this.#open = open;
  }

  async run(primary: WalEndPosition | null, work: WorkerRunContext): Promise<void> {
    const { index, segmentBytes } = this.#location;
    const { own } = this.#open;
    if (own?.key !== 'current' || hasUnknownLength(own) || primary === null) return;
    const segment = parseWalSegmentName(own.item.slice(OPEN_SEGMENT_PREFIX.length), segmentBytes);
    if (segment?.timeline !== primary.timeline) return;
    const bytes = this.#open.bytesOf(own);
    const end = positionAt(
      segment,
      advanceLsn(segmentStartLsn(segment.number, segmentBytes), bytes),
    );
    const damaged = index
      .runs(own.item)
      .filter((run) => hasUnknownLength(run) && !isUploadReplaced(run, bytes, index.metadata));
    if (damaged.length === 0) this.#targets.clear();
    for (const run of damaged) {
      const target = this.#targets.get(run.id) ?? primary;
      this.#targets.set(run.id, target);
      if (!hasReached(end, target, { diverged: false, unknown: false })) continue;
      await this.#open.markReplaced(run, bytes, work);
    }
  }
}
