/** Stores the rollback detection ledger in the volume's tag. */
import { updateVolumeTag, VOLUME_TAG } from '../../adapters/stored/volume-tag';
import { type VolumeReport } from '../../core/model/protocol';
import { type LedgerStorage } from './ledger-keeper';

export const openLedgerFile = async (
  volume: string,
  { kind }: VolumeReport,
): Promise<LedgerStorage> => ({
  initial: kind === 'tagged' ? ((await VOLUME_TAG.read(volume))?.ledger ?? null) : null,
  write: async (ledger) => await updateVolumeTag(volume, { ledger }),
});
