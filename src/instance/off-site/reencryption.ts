/**
 * Re-encrypts off-site files and backups that still use an old key. This is crash-safe, because
 * nothing is overwritten and the old upload is deleted only after the new upload is complete.
 */
import { hasErrorCode } from '../../core/base/errors';
import { isUnreadableObjectError } from './failures';
import { type MultipartUploader } from './item-writer';
import { type OffSiteLocation } from './location';
import { type TransferRunContext } from './pacing';

/**
 * Starts with the timeline history files, because every restore needs them and retention never
 * deletes them.
 */
function* entriesToReencrypt({ metadata, oldKey }: OffSiteLocation['index']): Generator<string> {
  if (oldKey.size === 0) return;
  yield* [...metadata].filter((entry) => entry.endsWith('.history'));
  yield* oldKey;
}

export async function reencryptWithCurrentKey(
  location: OffSiteLocation,
  writer: MultipartUploader,
  work: TransferRunContext,
): Promise<void> {
  for (const entry of entriesToReencrypt(location.index)) {
    const run = location.index.readable(entry);
    if (run?.key !== 'old') continue;
    try {
      await writer.write(run.item, location.read(run, work), work);
    } catch (error) {
      // Continue if the old upload is missing or unreadable. The index records either problem, so
      // the data will be uploaded again or the problem will be reported.
      if (hasErrorCode(error, 'RemoteGone')) await location.confirm(run, work);
      else if (!isUnreadableObjectError(error)) throw error;
    }
  }
}
