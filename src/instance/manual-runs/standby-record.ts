/** The evidence that pgswarm last ran a data directory as a standby. */
import { dirname, join } from 'node:path';
import { removeFileDurably } from '../../adapters/postgres/durable-files';
import { readVolumeMarkers } from '../volume/volume';
import { STANDBY_RECORD, type StandbyRecord } from '../../adapters/stored/manual-runs';

/** Earlier releases leave the record behind when they promote, but they do change this term. */
async function readLastPrimaryTerm(directory: string): Promise<number> {
  const { primaryTerm, losslessTerm } = await readVolumeMarkers(dirname(directory));
  return primaryTerm ?? losslessTerm ?? 0;
}

export async function readStandbyRecord(directory: string): Promise<StandbyRecord | null> {
  const stored = await STANDBY_RECORD.read(directory);
  if (stored === null) return null;
  const { term, ...record } = stored;
  return term === (await readLastPrimaryTerm(directory)) ? record : null;
}

export async function writeStandbyRecord(directory: string, record: StandbyRecord): Promise<void> {
  await STANDBY_RECORD.write(directory, { ...record, term: await readLastPrimaryTerm(directory) });
}

export const removeStandbyRecord = async (directory: string): Promise<void> =>
  await removeFileDurably(join(directory, STANDBY_RECORD.name));
