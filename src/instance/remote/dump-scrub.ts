/**
 * Verifies off-site dumps, which restore drills never read. Providers charge for downloads, so the
 * download rate is fixed regardless of the size and number of dumps.
 */
import { randomInt } from 'node:crypto';
import { getUploadPart, isUploadReadable, type FileUpload } from '../../core/remote/store-index';
import { type WorkerRunContext } from '../workers/worker';
import { type OffSiteLocation } from './location';

/**
 * The interval between downloads. At one 4 MB part per minute, less than 6 GB is downloaded per
 * day.
 */
const PART_EVERY_MS = 60_000;
const PASS_EVERY_MS = 7 * 86_400_000;

interface ScrubProgress {
  readonly run: FileUpload;
  /**
   * The part at which verification starts. It is chosen at random, so that frequent restarts do not
   * cause the same parts to be checked every time.
   */
  readonly firstPart: number;
  checkedParts: number;
  dueAtMs: number;
}

export class DumpScrubber {
  readonly #location: OffSiteLocation;
  readonly #intervalMs: number;
  #progress = new Map<string, ScrubProgress>();
  #checkedAtMs = performance.now();

  constructor(location: OffSiteLocation, everyMs = PART_EVERY_MS) {
    this.#location = location;
    this.#intervalMs = everyMs;
  }

  get isDue(): boolean {
    return performance.now() >= this.#checkedAtMs + this.#intervalMs;
  }

  /** Verifies one part of the dump that has gone unchecked the longest. */
  async run(work: WorkerRunContext): Promise<void> {
    const nowMs = performance.now();
    this.#checkedAtMs = nowMs;
    this.#refresh();
    const [next] = [...this.#progress.values()].toSorted((a, b) => a.dueAtMs - b.dueAtMs);
    if (next === undefined || next.dueAtMs > nowMs) return;
    const { run, firstPart, checkedParts } = next;
    await this.#location.verifyPart(
      getUploadPart(run, (firstPart + checkedParts) % run.parts),
      work,
    );
    next.checkedParts = (checkedParts + 1) % run.parts;
    next.dueAtMs = next.checkedParts === 0 ? nowMs + PASS_EVERY_MS : nowMs;
  }

  #refresh(): void {
    const { dumpItems, index } = this.#location;
    const runs = dumpItems.flatMap((item) => index.runs(item)).filter(isUploadReadable);
    this.#progress = new Map(
      runs.map((run) => {
        const key = `${run.item}/${run.id}`;
        const progress = this.#progress.get(key) ?? {
          firstPart: randomInt(run.parts),
          checkedParts: 0,
          dueAtMs: 0,
        };
        return [key, { ...progress, run }];
      }),
    );
  }
}
