/**
 * Copies items that need an old key into new runs under the current key. Nothing is overwritten,
 * and the old run is deleted only after the new one is complete, so a crash loses nothing.
 */
import { hasErrorCode, isUnreadableObjectError } from './failures';
import { type MultipartUploader } from './item-writer';
import { type OffSiteLocation } from './location';
import { type TransferRun } from './pacing';

export async function reencryptWithCurrentKey(
  location: OffSiteLocation,
  writer: MultipartUploader,
  work: TransferRun,
): Promise<void> {
  const { metadata, oldKey } = location.index;
  // Every restore needs the history files, and retention never deletes them.
  const histories = [...metadata].filter((entry) => entry.endsWith('.history'));
  for (const entry of histories.concat([...oldKey])) {
    const run = location.index.readable(entry);
    if (run?.key !== 'old') continue;
    try {
      await writer.write(run.item, location.read(run, work), work);
    } catch (error) {
      // The index records both cases, so the item is uploaded again or reported.
      if (hasErrorCode(error, 'RemoteGone')) await location.confirm(run, work);
      else if (!isUnreadableObjectError(error)) throw error;
    }
  }
}
