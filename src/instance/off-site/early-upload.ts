/**
 * Uploads the main archive of a base backup while pg_basebackup writes it. The first and the last part
 * follow after the verification, so nothing counts as a backup before then.
 */
import { open, readdir, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { parseTarArchiveName } from '../../core/backups/tar-archives';
import { BACKUPS_PREFIX } from '../../core/backups/off-site/items';
import { UPLOAD_PART_SIZE_BYTES as PART_BYTES } from '../../core/backups/off-site/parts';
import { type BackupManager } from '../backup/backups';
import { MAX_CONCURRENT_PART_UPLOADS, type MultipartUploader } from './item-writer';
import { type TransferRunContext } from './pacing';
import { MAIN_ARCHIVE_OFFSET } from './packed-backup';

const POLL_MS = 100;

export class EarlyBackupUploader {
  readonly #writer: MultipartUploader;
  readonly #backups: Pick<BackupManager, 'growing'>;
  #position = { file: '', part: 1 };

  constructor(writer: MultipartUploader, backups: Pick<BackupManager, 'growing'>) {
    this.#writer = writer;
    this.#backups = backups;
  }

  /** Returns when no backup is being written. */
  async run(work: TransferRunContext): Promise<void> {
    while (this.#backups.growing !== null) {
      const { id, data } = this.#backups.growing;
      const names = await readdir(data).catch(fallbackIfNotFound([]));
      const name = names.find((each) => parseTarArchiveName(each)?.directory === '');
      const file =
        name === undefined ? null : await open(join(data, name)).catch(fallbackIfNotFound(null));
      const sent =
        file === null
          ? 0
          : await this.#sendParts(BACKUPS_PREFIX + id, file, work).finally(() => file.close());
      work.progress();
      if (sent === 0) await sleep(POLL_MS, undefined, { signal: work.signal });
    }
  }

  async #sendParts(item: string, file: FileHandle, work: TransferRunContext): Promise<number> {
    const { size } = await file.stat();
    if (size < PART_BYTES) return 0;
    // A backup that starts over keeps its ID, but the archive begins with a different backup_label.
    const identity = item + (await file.read({ length: 4096, position: 0 })).buffer.toString('hex');
    if (this.#position.file !== identity) {
      this.#writer.abandon(item);
      this.#position = { file: identity, part: 1 };
    }
    const { part } = this.#position;
    const complete = Math.floor((size + MAIN_ARCHIVE_OFFSET) / PART_BYTES);
    const sending = Array.from(
      { length: Math.min(complete - part, MAX_CONCURRENT_PART_UPLOADS) },
      async (_, at) => {
        const offset = (part + at) * PART_BYTES - MAIN_ARCHIVE_OFFSET;
        const { buffer } = await file.read(Buffer.alloc(PART_BYTES), 0, PART_BYTES, offset);
        await this.#writer.writeEarly(item, part + at, buffer, work);
      },
    );
    await Promise.allSettled(sending);
    this.#position.part += (await Promise.all(sending)).length;
    return sending.length;
  }
}
