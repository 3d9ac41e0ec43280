/**
 * Reads the shutdown checkpoint directly from pg_control while a primary shuts down. The file is
 * polled every few milliseconds, and running pg_controldata would take longer than the rest of the
 * shutdown. The offsets come from `ControlFileData` (catalog/pg_control.h) and are identical in all
 * versions listed below.
 */
import { open, type FileHandle } from 'node:fs/promises';
import { endianness } from 'node:os';
import { join } from 'node:path';
import { formatLsn } from '../../core/postgres/lsn';
import { type ControlData } from '../../core/model/protocol';
import { readRecordEndLsn } from './wal-record';
import { withOpenFile } from '../files/open-file';

/**
 * The supported values of `pg_control_version`: 1300 for PostgreSQL 13 to 16, 1700 for PostgreSQL
 * 17, 1800 for PostgreSQL 18, and 1905 for PostgreSQL 19.
 */
const VERSIONS = [1300, 1700, 1800, 1905];
const AT = { systemIdentifier: 0, version: 8, state: 16, checkpoint: 32, redo: 40, timeline: 48 };
const BYTES = 52;
/** DB_SHUTDOWNED, the state of a cleanly stopped primary. */
const SHUT_DOWN = 1;

/**
 * Reads the shutdown checkpoint, or returns null if it has not been written yet. Throws if the file
 * layout is unknown or the WAL is missing. In that case, the caller must use pg_controldata after
 * PostgreSQL exits.
 */
export async function readLastCheckpoint(
  dataDirectory: string,
  segmentBytes: number,
): Promise<ControlData | null> {
  const bytes = await withOpenFile(await open(join(dataDirectory, 'global/pg_control')), readStart);
  const version = bytes.readUInt32LE(AT.version);
  if (endianness() !== 'LE' || !VERSIONS.includes(version)) {
    throw new Error(`unsupported pg_control version ${version}`);
  }
  if (bytes.readInt32LE(AT.state) !== SHUT_DOWN) return null;
  const timeline = bytes.readUInt32LE(AT.timeline);
  const place = { timeline, segmentBytes };
  const checkpoint = formatLsn(bytes.readBigUInt64LE(AT.checkpoint));
  const endLsn = await readRecordEndLsn(join(dataDirectory, 'pg_wal'), place, checkpoint);
  if (endLsn === null) throw new Error(`could not read the WAL record at ${checkpoint}`);
  return {
    systemIdentifier: String(bytes.readBigUInt64LE(AT.systemIdentifier)),
    timeline,
    clusterState: 'shut down',
    checkpointLsn: formatLsn(bytes.readBigUInt64LE(AT.redo)),
    endLsn,
  };
}

/**
 * Reads the start of the file repeatedly until two consecutive reads match. This guards against a
 * torn read during a concurrent write.
 */
async function readStart(file: FileHandle): Promise<Buffer> {
  const read = async (): Promise<Buffer> =>
    (await file.read(Buffer.alloc(BYTES), 0, BYTES, 0)).buffer;
  for (;;) {
    const [once, again] = [await read(), await read()];
    if (once.equals(again)) return once;
  }
}
