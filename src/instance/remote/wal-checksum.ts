/** A WAL file that was damaged before its upload decrypts correctly, so only its checksum reveals it. */
import { rm } from 'node:fs/promises';
import { OperatingError } from '../../core/errors';
import { parseWalItemName } from '../../core/remote/items';
import { findWalFileDamage } from '../archive/checksum';
import { availableCompressions } from '../archive/filters';

/** Deletes a downloaded file and throws if it is damaged. */
export async function verifyDownloadedWalChecksum(item: string, path: string): Promise<void> {
  const stored = parseWalItemName(item);
  // The command line can list a store on a machine without the decompression programs.
  if (stored === null || !(await availableCompressions()).includes(stored.compression)) return;
  const damage = await findWalFileDamage(path, stored);
  if (damage === null) return;
  await rm(path);
  throw new OperatingError('refused', 'RemoteDamaged', `${item} is damaged: ${damage}`);
}
