/**
 * Inspects an off-site store using the same reader and planner as a restore, without restoring
 * anything.
 */
import { rm } from 'node:fs/promises';
import pRetry from 'p-retry';
import { hasErrorCode } from '../../core/base/errors';
import { planDownload } from '../../core/backups/off-site/choose';
import {
  RESTORE_TO_LATEST_REQUEST,
  buildStoreListing,
  type StoreListing,
} from '../../core/backups/off-site/listing';
import { isRemoteFileAvailable } from '../../core/backups/off-site/stored-database';
import { forEachConcurrently } from '../../adapters/concurrently';
import {
  listUploadParts,
  MAX_STORE_LISTINGS,
  OffSiteStoreReader,
  type StoreLocation,
} from './store-reader';

/** A running cluster deletes objects that it has replaced, so the store may have to be listed again. */
export async function listOffSiteStoreContents(
  location: StoreLocation,
  shouldVerify: boolean,
): Promise<StoreListing> {
  return await pRetry(() => listOnce(location, shouldVerify), {
    retries: MAX_STORE_LISTINGS - 1,
    minTimeout: 0,
    shouldRetry: ({ error }) => hasErrorCode(error, 'RemoteGone'),
  });
}

async function listOnce(location: StoreLocation, shouldVerify: boolean): Promise<StoreListing> {
  const readers = await OffSiteStoreReader.openAll(location);
  for (const reader of readers) {
    await reader.readWalMetadata();
    await probe(reader, shouldVerify);
    if (shouldVerify) await verifyDumps(reader);
  }
  return buildStoreListing(location.cluster, readers, shouldVerify);
}

/**
 * Verifies the dumps in the store. They need a separate check, because no restore plan includes
 * them.
 */
async function verifyDumps(reader: OffSiteStoreReader): Promise<void> {
  for (const { id, method } of reader.backups) {
    const item = `backups/${id}`;
    if (method === 'dump' && isRemoteFileAvailable(reader, item)) {
      await readItem(reader, item, true);
    }
  }
}

/** Without `isWhole`, reads only the first part. */
async function readItem(reader: OffSiteStoreReader, item: string, isWhole: boolean): Promise<void> {
  await reader.withRun(item, async (run) => {
    if (isWhole && item.startsWith('wal/')) {
      await rm(await reader.readSegment(item, run));
      return;
    }
    const parts = listUploadParts(item, run).slice(0, isWhole ? undefined : 1);
    await forEachConcurrently(parts, async (part) => await reader.readPart(part));
  });
}

/**
 * Checks that the objects needed for a restore can be decrypted. Without `shouldVerify`, reads only
 * a sample, which is enough to detect a missing encryption key.
 */
async function probe(reader: OffSiteStoreReader, shouldVerify: boolean): Promise<void> {
  const probed = new Set<string>();
  const read = async (item: string): Promise<void> => {
    if (probed.has(item)) return;
    probed.add(item);
    await readItem(reader, item, shouldVerify);
  };
  for (let known = -1; known < reader.unreadable.size;) {
    await reader.readOpenSegments(RESTORE_TO_LATEST_REQUEST);
    known = reader.unreadable.size;
    const plan = planDownload(RESTORE_TO_LATEST_REQUEST, reader);
    if ('because' in plan) return;
    const { backups, segments } = plan;
    for (const id of backups) await read(`backups/${id}`);
    await forEachConcurrently([...segments.slice(0, 1), ...segments.slice(-1)], read);
    // If a sampled object was unreadable, read all segments to find where the readable WAL ends.
    if (shouldVerify || reader.unreadable.size > known) await forEachConcurrently(segments, read);
  }
}
