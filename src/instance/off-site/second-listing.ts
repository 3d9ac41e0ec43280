/** Checks a listing of the store for omissions before anything is deleted because of it. */
import { BACKUP_METADATA_PREFIX, BACKUPS_PREFIX } from '../../core/backups/off-site/items';
import { isUploadComplete, listUploadParts } from '../../core/backups/off-site/store-index';
import { type WorkerRunContext } from '../workers/worker';
import { type OffSiteLocation } from './location';

/**
 * Returns the backups that have metadata, and more objects than the index knows. Only the metadata and
 * the backups that appear incomplete are listed again. Local backups may be in the middle of an upload.
 */
export async function findOverlookedBackups(
  { index, remote, base }: OffSiteLocation,
  localIds: readonly string[],
  { signal, progress }: WorkerRunContext,
): Promise<readonly string[]> {
  const incomplete = index
    .listIds(BACKUP_METADATA_PREFIX)
    .filter(
      (id) => !localIds.includes(id) && !index.runs(BACKUPS_PREFIX + id).some(isUploadComplete),
    );
  const counts = new Map<string, number>();
  for (const prefix of [
    BACKUP_METADATA_PREFIX,
    ...incomplete.map((id) => `${BACKUPS_PREFIX}${id}/`),
  ]) {
    for await (const parts of remote.parts(base, prefix, signal)) {
      for (const { item } of parts) counts.set(item, (counts.get(item) ?? 0) + 1);
      progress();
    }
  }
  return [...counts]
    .filter(([item, count]) => count > index.runs(item).flatMap(listUploadParts).length)
    .map(([item]) => item.slice(item.indexOf('/') + 1))
    .filter((id) => !localIds.includes(id));
}
