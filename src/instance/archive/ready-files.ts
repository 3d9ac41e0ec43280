/**
 * Lists the files that await archiving, which PostgreSQL marks as `archive_status/<file>.ready`.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  parseWalFileName,
  formatWalFileName,
  type WalFile,
} from '../../core/backups/archive/wal-files';

const READY = '.ready';

/**
 * Lists the `.ready` files in the order in which PostgreSQL archives them: history files first,
 * then the others from oldest to newest.
 */
export async function listWalFilesReadyToArchive(
  walDirectory: string,
): Promise<readonly WalFile[]> {
  const names = await readdir(join(walDirectory, 'archive_status'));
  return names
    .filter((name) => name.endsWith(READY))
    .flatMap((name) => parseWalFileName(name.slice(0, -READY.length)) ?? [])
    .toSorted(compareArchivingOrder);
}

function compareArchivingOrder(a: WalFile, b: WalFile): number {
  const isLater = (file: WalFile): number => (file.kind === 'history' ? 0 : 1);
  const [one, other] = [formatWalFileName(a), formatWalFileName(b)];
  return isLater(a) - isLater(b) || (one < other ? -1 : one > other ? 1 : 0);
}
