/**
 * Uploads backups and WAL files in parts, several parts at a time, and resumes interrupted uploads.
 */
import { splitIntoParts } from '../../adapters/stores/split-parts';
import { RetryWindow } from '../../adapters/retry-window';
import { hasErrorCode, OperatingError } from '../../core/base/errors';
import { BACKUPS_PREFIX } from '../../core/backups/off-site/items';
import { type UploadPart } from '../../core/backups/off-site/parts';
import { hasUploadPart, isUploadComplete } from '../../core/backups/off-site/store-index';
import { isUnreadableObjectError } from './failures';
import { type OffSiteLocation } from './location';
import { type TransferRunContext } from './pacing';
import { crc32 } from 'node:zlib';

/**
 * Concurrency is limited because each part uses about 8 MB of memory for its plaintext and
 * ciphertext.
 */
export const MAX_CONCURRENT_PART_UPLOADS = 4;

interface Upload {
  readonly run: string;
  /** The parts that this process has uploaded or verified against the local data. */
  readonly verified: Set<number>;
  /** The CRC-32 of each part that was uploaded while its source was still being written. */
  readonly early: Map<number, number>;
  readonly retries: RetryWindow;
}

/**
 * Performs multipart uploads. Each worker has its own instance, so that an upload never mixes data
 * from different sources.
 */
export class MultipartUploader {
  readonly #location: OffSiteLocation;
  readonly #interrupted = new Map<string, Upload>();
  /** IDs of uploads that may contain damaged parts and must never be completed. */
  readonly #rejected = new Set<string>();

  constructor(location: OffSiteLocation) {
    this.#location = location;
  }

  /** Uploads one part in advance. `write` skips it if its content is still the same. */
  async writeEarly(
    item: string,
    index: number,
    bytes: Buffer,
    work: TransferRunContext,
  ): Promise<void> {
    const { run, early } = this.#open(item, () => this.#location.remote.newRun());
    await this.#location.put({ item, run, index, isLast: false }, bytes, work);
    // The store keeps the first version of a part.
    if (!early.has(index)) early.set(index, crc32(bytes));
  }

  /** Makes the next upload of the item start from the beginning. */
  abandon(item: string): void {
    const { run } = this.#interrupted.get(item) ?? {};
    if (run !== undefined) this.#rejected.add(run);
    this.#interrupted.delete(item);
  }

  #open(item: string, chooseRun: () => string): Upload {
    const known = this.#interrupted.get(item) ?? {
      run: chooseRun(),
      verified: new Set<number>(),
      early: new Map<number, number>(),
    };
    const upload = { ...known, retries: new RetryWindow() };
    this.#interrupted.set(item, upload);
    return upload;
  }

  /** The final part is sent only when `predecessor` has been fulfilled. */
  async write(
    item: string,
    chunks: AsyncIterable<Buffer>,
    work: TransferRunContext,
    predecessor?: Promise<void>,
  ): Promise<void> {
    const upload = this.#open(item, () => this.#runFor(item));
    const inFlight = new Set<Promise<void>>();
    const errors: unknown[] = [];
    try {
      let index = 0;
      for await (const { bytes, isLast } of splitIntoParts(chunks)) {
        const part = { item, run: upload.run, index: index++, isLast };
        // Send the final part only after all earlier parts have been stored or verified, because it
        // marks the upload as complete.
        if (isLast) await Promise.all([...inFlight, predecessor]);
        if (errors.length > 0) break;
        const sending: Promise<void> = this.#send(part, bytes, upload, work)
          .catch((error: unknown) => void errors.push(error))
          .finally(() => inFlight.delete(sending));
        inFlight.add(sending);
        if (inFlight.size >= MAX_CONCURRENT_PART_UPLOADS) await Promise.race(inFlight);
      }
    } catch (error) {
      errors.unshift(error);
    }
    await Promise.all(inFlight);
    const isDamaged = errors.some(
      (each) => hasErrorCode(each, 'BackupDamaged') || isUnreadableObjectError(each),
    );
    if (isDamaged) this.#rejected.add(upload.run);
    if (isDamaged || errors.length === 0) this.#interrupted.delete(item);
    if (errors.length > 0) throw errors[0];
  }

  /**
   * Returns the ID of an incomplete upload to resume, or a new ID. An upload started by another
   * server can be resumed only if it is a backup, because only backups are byte-identical on every
   * server.
   */
  #runFor(item: string): string {
    const { index, remote } = this.#location;
    const [longest] = (item.startsWith(BACKUPS_PREFIX) ? index.runs(item) : [])
      .filter(
        (run) => !isUploadComplete(run) && run.damagedPart === null && !this.#rejected.has(run.id),
      )
      .filter((run) => remote.keyOfRun(run.id) === 'current')
      .toSorted((a, b) => b.parts - a.parts);
    return longest?.id ?? remote.newRun();
  }

  async #send(
    part: UploadPart,
    bytes: Buffer,
    { verified, early, retries }: Upload,
    work: TransferRunContext,
  ): Promise<void> {
    work.signal.throwIfAborted();
    const { index, remote, base } = this.#location;
    const run = index.find(part.item, part.run);
    if (run === undefined || !hasUploadPart(run, part.index)) {
      await this.#put(part, bytes, retries, work);
    } else if (!verified.has(part.index) && early.get(part.index) !== crc32(bytes)) {
      // Compare the stored part with the source. An earlier attempt may have uploaded damaged data,
      // because a checksum error is detected only at the end of a file.
      if (!bytes.equals(await remote.getPart(base, part, work.signal))) {
        const message = `could not resume uploading ${part.item}: previously uploaded part ${part.index} does not match the local data. The upload will restart`;
        throw new OperatingError('transient', 'RemoteDamaged', message);
      }
    }
    verified.add(part.index);
    retries.recordProgress();
    work.progress();
  }

  /** Waits out a short outage during a backup upload, because resuming rereads the whole backup. */
  async #put(
    part: UploadPart,
    bytes: Buffer,
    retries: RetryWindow,
    work: TransferRunContext,
  ): Promise<void> {
    for (;;) {
      try {
        await this.#location.put(part, bytes, work);
        return;
      } catch (error) {
        const isTransient = error instanceof OperatingError && error.kind === 'transient';
        const mayWait = isTransient && part.item.startsWith(BACKUPS_PREFIX);
        // No progress is reported meanwhile, so a longer outage shows up as a stalled worker.
        if (!mayWait || !(await retries.wait(work.signal))) throw error;
      }
    }
  }
}
