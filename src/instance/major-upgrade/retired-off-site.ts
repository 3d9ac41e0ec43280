/** Deletes the off-site copy of a database system that a major upgrade has retired. */
import { type OffSiteRepository } from '../../adapters/remote/off-site-repository';
import {
  BACKUP_METADATA_PREFIX,
  BACKUPS_PREFIX,
  OWNER_MARKER_PREFIX,
} from '../../core/remote/items';
import { type WorkerRunContext } from '../workers/worker';

/** Returns false, and deletes nothing, if a cluster other than `owner` has uploaded to `base`. */
export async function deleteRetiredCopy(
  remote: OffSiteRepository,
  { base, owner }: { readonly base: string; readonly owner: string },
  { signal, progress }: WorkerRunContext,
): Promise<boolean> {
  for await (const parts of remote.parts(base, OWNER_MARKER_PREFIX, signal)) {
    if (parts.some(({ item }) => item !== OWNER_MARKER_PREFIX + owner)) return false;
  }
  // Delete the backups first, so that a partly deleted copy never appears restorable.
  for (const prefix of [BACKUP_METADATA_PREFIX, BACKUPS_PREFIX, '']) {
    for await (const parts of remote.parts(base, prefix, signal)) {
      for (const part of parts) {
        await remote.removePart(base, part, signal);
        progress();
      }
    }
  }
  return true;
}
