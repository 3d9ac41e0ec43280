/**
 * `pgswarm.json` identifies a data volume and holds its ledger. The ledger has no file of its own,
 * because version 0.1.0 rejected volumes with unknown files, whereas it ignored unknown fields.
 */
import { type VolumeTag } from '../../core/model/protocol';
import { type VolumeLedger } from '../../core/model/types/outdated-state';
import { KeyedQueue } from '../keyed-queue';
import { jsonFile } from './file';
import { OMITTED } from './renaming';

export interface StoredVolumeTag extends VolumeTag {
  /** Null on a newly populated volume. */
  readonly ledger: VolumeLedger | null;
}

export const VOLUME_TAG = jsonFile<StoredVolumeTag>('pgswarm.json', {
  fields: { [OMITTED]: { ledger: null } },
  isValid: ({ cluster, server, systemIdentifier, volumeId }) =>
    [cluster, server, systemIdentifier, volumeId].every((each) => typeof each === 'string'),
});

/** Concurrent updates would overwrite each other's fields. */
const updates = new KeyedQueue();

export async function updateVolumeTag(
  volume: string,
  fields: Partial<StoredVolumeTag>,
): Promise<void> {
  await updates.run(volume, async () => {
    const tag = await VOLUME_TAG.read(volume);
    if (tag === null) throw new Error(`${VOLUME_TAG.name} is missing from ${volume}`);
    await VOLUME_TAG.write(volume, { ...tag, ...fields });
  });
}
