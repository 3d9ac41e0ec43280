/**
 * Stores the rollback detection ledger in a field of `pgswarm.json`. A separate file is not used
 * because version 0.1.0 rejects volumes that contain unknown files, whereas unknown fields are
 * ignored. A newly populated volume has no ledger.
 */
import { readFile } from 'node:fs/promises';
import { type VolumeReport } from '../../core/model/protocol';
import { type VolumeLedger } from '../../core/model/types/outdated-state';
import { volumeTagPath } from '../volume/volume';
import { type LedgerStorage } from './ledger-keeper';
import { updateTagFile } from '../../adapters/stored/volume-tag';

interface TagFile {
  readonly ledger?: VolumeLedger;
}

export async function openLedgerFile(
  volume: string,
  { kind }: VolumeReport,
): Promise<LedgerStorage> {
  const path = volumeTagPath(volume);
  const read = async (): Promise<TagFile> => JSON.parse(await readFile(path, 'utf8')) as TagFile;
  return {
    initial: kind === 'tagged' ? ((await read()).ledger ?? null) : null,
    write: async (ledger) => await updateTagFile(volume, { ledger }),
  };
}
