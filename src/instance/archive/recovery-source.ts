/**
 * Serves WAL for recovering a copy of the data directory. It uses a separate socket, so that its
 * requests neither disturb the server's prefetching nor depend on the server's timeline.
 */
import { rm } from 'node:fs/promises';
import { containsSegment } from '../../core/archive/inventory';
import { type SegmentInventory } from '../../core/archive/types';
import { parseWalSegmentName, formatWalFileName, type WalFile } from '../../core/archive/wal-files';
import { type TimelineHistoryFiles } from '../../core/replication/timelines';
import { WalRestorer, type WalRestorerOptions } from './restorer';
import { createRetryResponse, openWalSocket } from './wal-socket';

/**
 * The WAL that the recovery may read. Later WAL is excluded, so that recovery ends at the planned
 * point.
 */
export interface RecoveryWalBounds {
  readonly segmentBytes: number;
  readonly segments: SegmentInventory;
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
  const { wal, socket, command, ...rest } = options;
  const restorer = new WalRestorer({
    ...rest,
    segmentBytes: wal.segmentBytes,
    isInHistory: (file) => isRecoveryFile(wal, file),
    mayAskPeers: () => true,
  });
  await restorer.open();
  const server = await openWalSocket(socket, async (request, disconnectSignal) =>
    request.verb === 'archive'
      ? createRetryResponse('WAL archiving is disabled for temporary database copies')
      : await restorer.restore(request, disconnectSignal),
  );
  return {
    restoreCommand: `exec ${command} ${socket} recover "%f" "%p"`,
    close: async () => {
      restorer.stopPrefetching();
      server.close();
      await rm(socket, { force: true });
    },
  };
}

function isRecoveryFile(
  { segments, histories, segmentBytes }: RecoveryWalBounds,
  file: WalFile,
): boolean {
  if (file.kind === 'history') return file.timeline in histories;
  const segment = parseWalSegmentName(formatWalFileName(file), segmentBytes);
  return segment !== null && containsSegment(segments, segment);
}
