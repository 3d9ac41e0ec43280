/** Deletes the off-site copy of a database system that a major upgrade has retired. */
import { type OffSiteRepository } from '../../adapters/stores/off-site-repository';
import {
  BACKUP_METADATA_PREFIX,
  BACKUPS_PREFIX,
  OWNER_MARKER_PREFIX,
} from '../../core/backups/off-site/items';
import { type WorkerRunContext } from '../workers/worker';
import { errorMessage, hasErrorCode } from '../../core/base/errors';
import { partOf, type Permitted } from '../../core/backups/retention/permit';

async function listOwners(
  remote: OffSiteRepository,
  base: string,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const owners: string[] = [];
  for await (const parts of remote.parts(base, OWNER_MARKER_PREFIX, signal)) {
    owners.push(...parts.map(({ item }) => item));
  }
  return owners;
}

/**
 * Returns why the copy was not deleted, or null if it was. `current` is the cluster's present location,
 * whose owners are this cluster and those that it has continued.
 */
export async function deleteRetiredCopy(
  remote: OffSiteRepository,
  { base, current }: { readonly base: Permitted<string>; readonly current: string },
  { signal, progress }: WorkerRunContext,
): Promise<string | null> {
  const own = await listOwners(remote, current, signal);
  if ((await listOwners(remote, base, signal)).some((owner) => !own.includes(owner))) {
    return 'a different cluster has also uploaded to it';
  }
  try {
    // Delete the backups first, so that a partly deleted copy never appears restorable.
    for (const prefix of [BACKUP_METADATA_PREFIX, BACKUPS_PREFIX, '']) {
      for await (const parts of remote.parts(base, prefix, signal)) {
        for (const part of parts) {
          await remote.removePart(base, partOf(base, part), signal);
          progress();
        }
      }
    }
    return null;
  } catch (error) {
    // A store that denies deletions is a supported configuration.
    if (hasErrorCode(error, 'RemoteDenied')) return errorMessage(error);
    throw error;
  }
}
