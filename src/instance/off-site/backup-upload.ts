/** Uploads backups, newest first. The failure of one backup does not affect the others. */
import { type Log } from '../../adapters/log';
import { createRemainingTimeEstimator } from '../../adapters/remaining-time';
import { isPhysicalBackup } from '../../core/backups/backup';
import { totalFileBytes, type BackupFileList } from '../../core/backups/file-list';
import { errorMessage, hasErrorCode, OperatingError } from '../../core/base/errors';
import { STALL_NOTICE_MS } from '../../core/base/remaining-time';
import { BACKUP_METADATA_PREFIX, BACKUPS_PREFIX } from '../../core/backups/off-site/items';
import { UPLOAD_PART_SIZE_BYTES } from '../../core/backups/off-site/parts';
import { type BackupManager } from '../backup/backups';
import { MAX_CONCURRENT_PART_UPLOADS, MultipartUploader } from './item-writer';
import { type OffSiteLocation } from './location';
import { type TransferRunContext } from './pacing';
import { packBackupStream } from './packed-backup';
import { EarlyBackupUploader } from './early-upload';
import { BACKUP_METADATA_FILE } from '../../adapters/stored/backup-metadata';

export interface BackupUploaderOptions {
  readonly location: OffSiteLocation;
  readonly backups: Pick<BackupManager, 'files' | 'openFile' | 'wasIntactAfter' | 'growing'>;
  readonly localIds: () => readonly string[];
  readonly log: Log;
}

const MEGABYTE = 1024 ** 2;
/** Three header blocks, and on average half a block of padding. */
const TAR_BYTES_PER_FILE = 3.5 * 512;
const READ_AHEAD_BYTES = MAX_CONCURRENT_PART_UPLOADS * UPLOAD_PART_SIZE_BYTES;

export class BackupUploader {
  readonly #options: BackupUploaderOptions;
  readonly #writer: MultipartUploader;
  readonly #early: EarlyBackupUploader;
  /** Upload errors by backup ID, with the most recent failure last. */
  readonly #failures = new Map<string, OperatingError>();
  readonly #attemptedAtMs = new Map<string, number>();
  #progress: { readonly share: string; readonly estimate: string } | null = null;
  #progressedAtMs = 0;
  /** Whether the current upload has got past the parts that an earlier attempt stored. */
  #isSending = false;

  constructor(options: BackupUploaderOptions) {
    this.#options = options;
    this.#writer = new MultipartUploader(options.location);
    this.#early = new EarlyBackupUploader(this.#writer, options.backups);
  }

  /** The IDs of local backups that are not in the off-site store, newest first. */
  get missing(): readonly string[] {
    const { location, localIds } = this.#options;
    const stored = new Set(location.backups.map(({ id }) => id));
    return localIds()
      .filter((id) => !stored.has(id))
      .toSorted()
      .reverse();
  }

  /** Describes the upload that is in progress, if any. */
  get progress(): string | null {
    if (this.#progress === null) return null;
    const { share, estimate } = this.#progress;
    const idleMs = performance.now() - this.#progressedAtMs;
    return idleMs < STALL_NOTICE_MS
      ? share + estimate
      : `${share}, no progress for ${Math.floor(idleMs / 1000)} s`;
  }

  get warnings(): readonly string[] {
    const id = this.missing.find((each) => this.#isSuperseded(each));
    return id === undefined ? [] : [`backup ${id} is damaged and was not uploaded`];
  }

  async run(work: TransferRunContext): Promise<void> {
    await this.#forgetRepaired();
    if (this.missing.length === 0) await this.#early.run(work);
    const failed = [...this.#failures.keys()];
    // Retry failed backups last, in case they hang again. Skip damaged backups until they are
    // repaired.
    const due = this.missing
      .filter((id) => !this.#isDamaged(id))
      .toSorted((a, b) => failed.indexOf(a) - failed.indexOf(b));
    for (const id of due) {
      work.signal.throwIfAborted();
      this.#attemptedAtMs.set(id, performance.now());
      await this.#upload(id, work).catch((error: unknown) => this.#recordFailure(id, error));
    }
    const { missing } = this;
    for (const id of this.#failures.keys()) if (!missing.includes(id)) this.#failures.delete(id);
    for (const [id, failure] of this.#failures) if (!this.#isSuperseded(id)) throw failure;
  }

  async #forgetRepaired(): Promise<void> {
    for (const [id, atMs] of this.#attemptedAtMs) {
      if (await this.#options.backups.wasIntactAfter(id, atMs)) this.#failures.delete(id);
      if (!this.#failures.has(id)) this.#attemptedAtMs.delete(id);
    }
  }

  async #upload(id: string, work: TransferRunContext): Promise<void> {
    const { location, backups, log } = this.#options;
    const open = async (path: string): ReturnType<BackupManager['openFile']> =>
      await backups.openFile(id, path);
    if (location.index.readable(BACKUP_METADATA_PREFIX + id) === undefined) {
      const description = await open(BACKUP_METADATA_FILE);
      if (description === null) {
        throw new OperatingError('refused', 'BackupDamaged', `${BACKUP_METADATA_FILE} is missing`);
      }
      await this.#writer.write(BACKUP_METADATA_PREFIX + id, description.stream, work);
    }
    await location.describe(id, work);
    if (location.index.readable(BACKUPS_PREFIX + id) !== undefined) return;
    const list = await backups.files(id);
    const chunks = this.#trackProgress(id, list, packBackupStream(list, open));
    // The rate limiter reports progress too, so a slow upload is not mistaken for a stalled one.
    const progress = (): void => {
      this.#progressedAtMs = performance.now();
      work.progress();
    };
    this.#isSending = false;
    const stored = (): void => {
      this.#isSending = true;
      work.stored?.();
    };
    try {
      await this.#writer.write(BACKUPS_PREFIX + id, chunks, { ...work, progress, stored });
    } finally {
      this.#progress = null;
    }
    log.info('Uploaded a backup to the off-site store', { id });
  }

  /** Derives the progress from the bytes read, which are a few parts ahead of the upload. */
  async *#trackProgress(
    id: string,
    { files }: BackupFileList,
    chunks: AsyncIterable<Buffer>,
  ): AsyncGenerator<Buffer> {
    const total = totalFileBytes(files) + files.length * TAR_BYTES_PER_FILE;
    const estimate = createRemainingTimeEstimator();
    let bytes = 0;
    for await (const chunk of chunks) {
      bytes += chunk.length;
      const done = Math.min(Math.max(bytes - READ_AHEAD_BYTES, 0), total - 1);
      const share = `${Math.floor((100 * done) / total)}% of ${Math.ceil(total / MEGABYTE)} MB`;
      this.#progress = {
        share: `uploading backup ${id}: ${share}`,
        estimate: this.#isSending ? estimate(done, total) : '',
      };
      this.#progressedAtMs = performance.now();
      yield chunk;
    }
  }

  #recordFailure(id: string, error: unknown): void {
    const code = error instanceof OperatingError ? error.code : 'RemoteFailed';
    const message = `could not upload backup ${id}: ${errorMessage(error)}`;
    this.#failures.delete(id);
    this.#failures.set(id, new OperatingError('transient', code, message, error));
    if (this.#isDamaged(id)) {
      this.#options.log.warn('Skipping a damaged backup', { error: message });
    }
  }

  #isDamaged(id: string): boolean {
    return hasErrorCode(this.#failures.get(id), 'BackupDamaged');
  }

  /**
   * Whether the store has a full backup that is newer than this damaged backup. If so, the damage
   * is reported as a warning rather than a failure.
   */
  #isSuperseded(id: string): boolean {
    return (
      this.#isDamaged(id) &&
      this.#options.location.backups.some(
        (each) => each.id > id && each.parent === null && isPhysicalBackup(each.method),
      )
    );
  }
}
