/**
 * Verifies downloaded WAL files. A file that was damaged before its upload decrypts correctly, so
 * only its checksum reveals the damage.
 */
import { rm } from 'node:fs/promises';
import { OperatingError } from '../../core/base/errors';
import { parseRemoteWalName } from '../../core/backups/off-site/items';
import { detectWalFileCorruption } from '../archive/checksum';
import { listAvailableCompressionMethods } from '../archive/filters';

/** Verifies a downloaded file. If the file is damaged, it is deleted and an error is thrown. */
export async function verifyDownloadedWalChecksum(item: string, path: string): Promise<void> {
  const stored = parseRemoteWalName(item);
  // Skip the check if the decompressor is not installed, as may be the case when the CLI lists a
  // store.
  if (stored === null || !(await listAvailableCompressionMethods()).includes(stored.compression)) {
    return;
  }
  const damage = await detectWalFileCorruption(path, stored);
  if (damage === null) return;
  await rm(path);
  throw new OperatingError('refused', 'RemoteDamaged', `${item} is damaged: ${damage}`);
}
