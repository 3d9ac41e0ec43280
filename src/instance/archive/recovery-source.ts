/**
 * Serves WAL for recovering a copy of the data directory. It uses a separate socket, so that its
 * requests neither disturb the server's prefetching nor depend on the server's timeline.
 */
import { rm, truncate } from 'node:fs/promises';
import { containsSegment } from '../../core/backups/archive/inventory';
import {
  parseWalSegmentName,
  formatWalFileName,
  segmentFile,
  type WalFile,
} from '../../core/backups/archive/wal-files';
import { type TimelineHistoryFiles } from '../../core/postgres/timelines';
import {
  type ReplayRange,
  bytesInReplayRange,
  findSegmentTimeline,
} from '../../core/backups/restore/replay-range';
import { WalRestorer, type WalRestorerOptions } from './restorer';
import { createRetryResponse, openWalSocket } from './wal-socket';

export interface RecoveryWalBounds extends ReplayRange {
  readonly histories: TimelineHistoryFiles;
}

export interface RecoverySource {
  readonly restoreCommand: string;
  close(): Promise<void>;
}

export interface RecoverySourceOptions extends Pick<
  WalRestorerOptions,
  'store' | 'spoolDirectory' | 'fetchFromPeer' | 'prepare'
> {
  readonly wal: RecoveryWalBounds;
  readonly socket: string;
  /** The program that PostgreSQL runs as its restore_command. */
  readonly command: string;
}

/** Opens the recovery socket and serves WAL requests until `close` is called. */
export async function openRecoverySource(options: RecoverySourceOptions): Promise<RecoverySource> {
  const { wal, socket, command, prepare, ...rest } = options;
  const restorer = new WalRestorer({
    ...rest,
    segmentBytes: wal.segmentBytes,
    isInHistory: (file) => isRecoveryFile(wal, file),
    mayAskPeers: () => true,
    prepare: async (path, name) => {
      const segment = parseWalSegmentName(name, wal.segmentBytes);
      if (segment !== null) await eraseLaterWal(path, wal, segment.number);
      await prepare?.(path, name);
    },
  });
  await restorer.open();
  const server = await openWalSocket(socket, async (request, disconnectSignal) =>
    request.verb === 'archive'
      ? createRetryResponse('WAL archiving is disabled for temporary database copies')
      : await restorer.restore(
          { ...request, file: findSource(wal, request.file) },
          disconnectSignal,
        ),
  );
  return {
    restoreCommand: `exec ${command} ${socket} recover "%f" "%p"`,
    close: async () => {
      server.close();
      await restorer.close();
      await rm(options.spoolDirectory, { recursive: true, force: true });
      await rm(socket, { force: true });
    },
  };
}

/** Zeroes the part of a fetched segment that follows the range. An open segment may have grown. */
export async function eraseLaterWal(path: string, wal: ReplayRange, number: number): Promise<void> {
  const bytes = bytesInReplayRange(wal, number);
  if (bytes === wal.segmentBytes) return;
  await truncate(path, bytes);
  await truncate(path, wal.segmentBytes);
}

/** The last segment of a timeline that has ended may come from a later one; see `extendToFork`. */
function findSource(wal: ReplayRange, file: WalFile): WalFile {
  const segment = parseWalSegmentName(formatWalFileName(file), wal.segmentBytes);
  if (segment?.timeline !== wal.timeline) return file;
  const timeline = Math.max(wal.timeline, findSegmentTimeline(wal, segment.number) ?? 0);
  return segmentFile({ ...segment, timeline }, wal.segmentBytes);
}

function isRecoveryFile(
  { segments, histories, segmentBytes }: RecoveryWalBounds,
  file: WalFile,
): boolean {
  if (file.kind === 'history') return file.timeline in histories;
  const segment = parseWalSegmentName(formatWalFileName(file), segmentBytes);
  return segment !== null && containsSegment(segments, segment);
}
