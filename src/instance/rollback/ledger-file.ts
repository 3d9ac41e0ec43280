/**
 * Stores the ledger as a field of the volume tag. Earlier versions ignore the field, whereas 0.1.0
 * rejects a volume with an unknown file. A newly populated volume starts without a ledger.
 */
import { readFile } from 'node:fs/promises';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import { type VolumeReport } from '../../core/protocol';
import { type VolumeLedger } from '../../core/rollback/ledger';
import { volumeTagPath } from '../volume/volume';
import { type LedgerStorage } from './ledger-keeper';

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
    write: async (ledger) => {
      await writeFileDurably(path, `${JSON.stringify({ ...(await read()), ledger }, null, 2)}\n`);
    },
  };
}
