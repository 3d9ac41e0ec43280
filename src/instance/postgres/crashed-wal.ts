/**
 * Crash recovery ends silently at a missing segment. The primary would then write different WAL at
 * positions whose commits its archive and its standbys already have.
 */
import { createReadStream } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { filterSegmentsFrom, iterateSegments } from '../../core/archive/inventory';
import { findSegmentEnd } from '../../core/archive/segment-end';
import {
  formatSegmentName,
  parseWalSegmentName,
  segmentNumberAtLsn,
  segmentStartLsn,
} from '../../core/archive/wal-files';
import { OperatingError, errorMessage } from '../../core/errors';
import { bytesBehind } from '../../core/postgres/position';
import { WAL_PAGE_HEADER } from '../../core/postgres/wal-layout';
import { type ControlData } from '../../core/protocol/postgres-report';
import { type ActionDependencies } from '../action-context';
import { listPartialSegments } from '../archive/open-segment';
import { dataDirectory } from '../volume/volume';
import { ensureArchiveOpen } from './starting';

/** A failing archive volume must not keep the primary from starting. */
const CHECK_MAX_MS = 5000;

/** Throws if a crashed primary's `pg_wal` lacks WAL that its own archive has. */
export async function requireArchivedWal(
  context: ActionDependencies<'archive' | 'backups' | 'environment' | 'log' | 'postgres' | 'state'>,
): Promise<void> {
  const { report } = context.postgres;
  const control = report.state === 'stopped' && !report.standbySignal ? report.control : null;
  if (control === null || control.clusterState === 'shut down') return;
  await ensureArchiveOpen(context);
  const timeout = sleep(CHECK_MAX_MS, undefined, { ref: false }).then(() => {
    throw new Error('timed out');
  });
  const lost = await Promise.race([findLostSegment(context, control), timeout]).catch(
    (error: unknown) => {
      context.log.warn('Could not compare pg_wal with the archive', { error: errorMessage(error) });
      return null;
    },
  );
  if (lost === null) return;
  const message = `could not start PostgreSQL: segment ${lost} in pg_wal lacks WAL that has already been archived, so crash recovery would lose commits. Unless a standby takes over, run: pgswarm restore ${context.environment.cluster} --latest`;
  throw new OperatingError('transient', 'RecoveryImpossible', message);
}

/** Of the complete segments, only the headers are read, because there can be thousands. */
async function findLostSegment(
  { archive, environment }: ActionDependencies<'archive' | 'environment'>,
  { timeline, checkpointLsn, systemIdentifier }: ControlData,
): Promise<string | null> {
  const stored = await archive.stored();
  if (stored?.systemIdentifier !== systemIdentifier) return null;
  const { segmentBytes } = stored;
  const read = (name: string, from: number, to: number): Promise<Buffer> =>
    buffer(
      createReadStream(join(dataDirectory(environment.dataVolume), 'pg_wal', name), {
        start: from,
        end: to - 1,
      }),
    ).catch(fallbackIfNotFound(Buffer.alloc(0)));
  const first = segmentNumberAtLsn(checkpointLsn, segmentBytes);
  const { addressAt, addressBytes } = WAL_PAGE_HEADER;
  const own = filterSegmentsFrom(stored.inventory, first).filter(
    (each) => each.timeline === timeline,
  );
  for (const segment of iterateSegments(own)) {
    const name = formatSegmentName(segment, segmentBytes);
    const address = await read(name, addressAt, addressAt + addressBytes);
    if (
      address.length < addressBytes ||
      address.readBigUInt64LE() !== BigInt(segment.number * segmentBytes)
    ) {
      return name;
    }
  }
  const directory = join(environment.archiveVolume, systemIdentifier);
  for (const { file, path } of await listPartialSegments({
    directory,
    has: (each) => stored.locate(each) !== null,
  })) {
    const segment = parseWalSegmentName(file.segment, segmentBytes);
    if (segment?.timeline !== timeline) continue;
    const copy = await readFile(path);
    const from = bytesBehind(
      { timeline, lsn: segmentStartLsn(segment.number, segmentBytes) },
      { timeline, lsn: checkpointLsn },
      { diverged: 0, unknown: 0 },
    );
    const to = findSegmentEnd(copy, segment, stored).replayBytes;
    if (from < to && !copy.subarray(from, to).equals(await read(file.segment, from, to))) {
      return file.segment;
    }
  }
  return null;
}
