/**
 * Finds space for the copy of a drill or preview. If the archive volume is too small, the copy borrows
 * the space that the data volume keeps for reclones and restores, which cancel it.
 */
import { removeLargeTree } from '../../adapters/files/remove-tree';
import {
  checkDataVolumeReserve,
  checkWalSpaceReserve,
  spareDataVolumeBytes,
  usableBytes,
  whileSpaceLasts,
} from '../backup/disk-space';
import { measureDirectorySize } from '../rejoin/disk-space';
import { dataDirectory, dataScratchDirectory } from '../volume/volume';
import { clearScratchDirectories } from './scratch';
import { scratchRootDirectory } from './scratch-copy';

export interface ScratchVolumes {
  readonly archiveVolume: string;
  readonly dataVolume: string;
}

/** Leaves room for downloaded WAL, and for a backup that runs at the same time. */
const ARCHIVE_SPACE_FACTOR = 1.6;

/** Removes the copies that an earlier process left behind. */
export async function clearScratchSpace({
  archiveVolume,
  dataVolume,
}: ScratchVolumes): Promise<void> {
  await clearScratchDirectories(dataScratchDirectory(dataVolume));
  await removeLargeTree(dataScratchDirectory(dataVolume));
  await clearScratchDirectories(scratchRootDirectory(archiveVolume));
}

/** Aborts the work before it takes the space that PostgreSQL or WAL archiving needs. */
export async function withScratchSpace<T>(
  { archiveVolume, dataVolume }: ScratchVolumes,
  abort: AbortController,
  work: (root: string) => Promise<T>,
): Promise<T> {
  const free = await usableBytes(archiveVolume);
  const borrows =
    free < (await spareDataVolumeBytes(dataVolume)) &&
    free < ARCHIVE_SPACE_FACTOR * (await measureDirectorySize(dataDirectory(dataVolume)));
  const what = 'could not restore a temporary database copy';
  const check = () =>
    borrows ? checkDataVolumeReserve(dataVolume, what) : checkWalSpaceReserve(archiveVolume, what);
  try {
    return await whileSpaceLasts(check, abort.signal, (signal) => {
      signal.addEventListener('abort', () => abort.abort(signal.reason));
      return work(borrows ? dataScratchDirectory(dataVolume) : scratchRootDirectory(archiveVolume));
    });
  } finally {
    if (borrows) await removeLargeTree(dataScratchDirectory(dataVolume));
  }
}
