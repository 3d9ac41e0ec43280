/**
 * Verifies off-site dumps, which restore drills never read. Providers charge for downloads, so the
 * download rate is fixed regardless of the size and number of dumps.
 */
import {
  getUploadPart,
  isUploadReadable,
  type FileUpload,
} from '../../core/backups/off-site/store-index';
import { type WorkerRunContext } from '../workers/worker';
import { type OffSiteLocation } from './location';
import { type ScrubPosition } from '../archive/scrub-position';

/**
 * The interval between downloads. At one 4 MB part per minute, less than 6 GB is downloaded per
 * day.
 */
const PART_EVERY_MS = 60_000;
const PASS_EVERY_MS = 7 * 86_400_000;

interface ScrubProgress {
  readonly nextPart: number;
  /** Unix milliseconds. */
  readonly dueAtMs: number;
}

export class DumpScrubber {
  readonly #location: OffSiteLocation;
  /** Has one line for each upload: its ID, and the two numbers of its progress. */
  readonly #position: ScrubPosition;
  readonly #intervalMs: number;
  #checkedAtMs = performance.now();

  constructor(location: OffSiteLocation, position: ScrubPosition, everyMs = PART_EVERY_MS) {
    this.#location = location;
    this.#position = position;
    this.#intervalMs = everyMs;
  }

  get isDue(): boolean {
    return performance.now() >= this.#checkedAtMs + this.#intervalMs;
  }

  /** Verifies one part of the dump that has gone unchecked the longest. */
  async run(work: WorkerRunContext): Promise<void> {
    this.#checkedAtMs = performance.now();
    const [saved, nowMs] = [await this.#position.read(), Date.now()];
    const { dumpItems, index } = this.#location;
    const [next, ...others] = dumpItems
      .flatMap((item) => index.runs(item))
      .filter(isUploadReadable)
      .map((run) => ({ run, ...parseProgress(saved, run, nowMs) }))
      .toSorted((a, b) => a.dueAtMs - b.dueAtMs);
    if (next === undefined || next.dueAtMs > nowMs) return;
    await this.#location.verifyPart(getUploadPart(next.run, next.nextPart), work);
    const nextPart = (next.nextPart + 1) % next.run.parts;
    const all = [
      ...others,
      { ...next, nextPart, dueAtMs: nextPart === 0 ? nowMs + PASS_EVERY_MS : nowMs },
    ];
    await this.#position.write(
      all.map((each) => `${each.run.id} ${each.nextPart} ${each.dueAtMs}\n`).join(''),
    );
  }
}

function parseProgress(saved: string, { id, parts }: FileUpload, nowMs: number): ScrubProgress {
  const [, part = 0, dueAtMs = 0] =
    new RegExp(`^${id} (\\d+) (\\d+)$`, 'm').exec(saved)?.map(Number) ?? [];
  return { nextPart: part % parts, dueAtMs: dueAtMs > nowMs + PASS_EVERY_MS ? 0 : dueAtMs };
}
