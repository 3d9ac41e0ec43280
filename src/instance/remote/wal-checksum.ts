/** A WAL file that was damaged before its upload decrypts correctly, so only its checksum reveals it. */
import { rm } from 'node:fs/promises';
import { OperatingError } from '../../core/errors';
import { storedFileOf } from '../../core/remote/items';
import { findDamage } from '../archive/checksum';
import { availableCompressions } from '../archive/filters';

/** Deletes a downloaded file and throws if it is damaged. */
export async function requireChecksum(item: string, path: string): Promise<void> {
  const stored = storedFileOf(item);
  // The command line can list a store on a machine without the decompression programs.
  if (stored === null || !(await availableCompressions()).includes(stored.compression)) return;
  const damage = await findDamage(path, stored);
  if (damage === null) return;
  await rm(path);
  throw new OperatingError('refused', 'RemoteDamaged', `${item} is damaged: ${damage}`);
}
