/** Tracks archived files that were found damaged or deleted and have not been replaced yet. */
import { readdir } from 'node:fs/promises';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { createSegmentInventory } from '../../core/backups/archive/inventory';
import { type SegmentInventory } from '../../core/model/types/archive';
import {
  parseStoredWalFileName,
  type StoredWalFile,
} from '../../core/backups/archive/stored-files';
import {
  parseWalSegmentName,
  formatWalFileName,
  type WalFile,
} from '../../core/backups/archive/wal-files';

type Cause = 'damaged' | 'deleted';

export class LostWalFileTracker {
  readonly #causes = new Map<string, Cause>();
  readonly #segmentBytes: number;

  constructor(segmentBytes: number) {
    this.#segmentBytes = segmentBytes;
  }

  /**
   * Reads the file names in the quarantine directory and records each file as damaged, unless it
   * has been replaced. Returns all the files.
   */
  async read(
    quarantine: string,
    isReplaced: (file: WalFile) => boolean,
  ): Promise<readonly StoredWalFile[]> {
    const names = await readdir(quarantine).catch(fallbackIfNotFound([]));
    const files = names.flatMap((name) => parseStoredWalFileName(name) ?? []);
    for (const { file } of files) if (!isReplaced(file)) this.add(file, 'damaged');
    return files;
  }

  add(file: WalFile, cause: Cause): void {
    const name = formatWalFileName(file);
    // Keep `damaged` as the cause. Once the file is quarantined, a concurrent reader may wrongly
    // report it as deleted.
    if (this.#causes.get(name) !== 'damaged') this.#causes.set(name, cause);
  }

  forget(file: WalFile): void {
    this.#causes.delete(formatWalFileName(file));
  }

  segments(only?: Cause): SegmentInventory {
    return createSegmentInventory(
      [...this.#causes]
        .filter(([, cause]) => only === undefined || cause === only)
        .flatMap(([name]) => parseWalSegmentName(name, this.#segmentBytes) ?? []),
    );
  }
}
