/** The evidence that pgswarm last ran a data directory as a standby. */
import { dirname, join } from 'node:path';
import {
  readTextFileIfExists,
  removeFileDurably,
  writeFileDurably,
} from '../../adapters/postgres/durable-files';
import { type WalPosition } from '../../core/postgres/replication-types';
import { readVolumeMarkers } from '../volume/volume';

export const STANDBY_RECORD_FILE = 'pgswarm-standby';

export interface StandbyRecord {
  /** Where the standby was last seen in recovery, or null if it has not been yet. */
  readonly position: WalPosition | null;
  /** Whether the standby shut down cleanly at `position`, and pgswarm has not started it since. */
  readonly isStopped: boolean;
}

/** Earlier releases leave the record behind when they promote, but they do change this term. */
async function readLastPrimaryTerm(directory: string): Promise<number> {
  const { primaryTerm, losslessTerm } = await readVolumeMarkers(dirname(directory));
  return primaryTerm ?? losslessTerm ?? 0;
}

export async function readStandbyRecord(directory: string): Promise<StandbyRecord | null> {
  const text = await readTextFileIfExists(join(directory, STANDBY_RECORD_FILE));
  if (text === null) return null;
  const [term, timeline, lsn, flag] = text.trim().split(' ');
  if (Number(term) !== (await readLastPrimaryTerm(directory))) return null;
  return {
    position: lsn === undefined ? null : { timeline: Number(timeline), lsn },
    isStopped: flag === 'stopped',
  };
}

export async function writeStandbyRecord(
  directory: string,
  { position, isStopped }: StandbyRecord,
): Promise<void> {
  const fields =
    position === null ? [] : [position.timeline, position.lsn, isStopped ? 'stopped' : 'started'];
  const text = [await readLastPrimaryTerm(directory), ...fields].join(' ');
  await writeFileDurably(join(directory, STANDBY_RECORD_FILE), `${text}\n`);
}

export const removeStandbyRecord = async (directory: string): Promise<void> =>
  await removeFileDurably(join(directory, STANDBY_RECORD_FILE));
