/**
 * Serves WAL for recovering a copy of the data directory. It uses a separate socket, so that its
 * requests neither disturb the server's prefetching nor depend on the server's timeline.
 */
import { rm } from 'node:fs/promises';
import { contains, type Inventory } from '../../core/archive/inventory';
import { parseSegment, renderWalFile, type WalFile } from '../../core/archive/wal-files';
import { type Histories } from '../../core/replication/timelines';
import { Restorer, type RestorerOptions } from './restorer';
import { later, openWalSocket } from './wal-socket';

/**
 * The WAL that the recovery may read. Later WAL is excluded, so that it ends at the planned point.
 */
export interface RecoveryWal {
  readonly segmentBytes: number;
  readonly segments: Inventory;
  readonly histories: Histories;
}

export interface RecoverySource {
  readonly restoreCommand: string;
  close(): Promise<void>;
}

export interface RecoverySourceOptions extends Pick<
  RestorerOptions,
  'store' | 'spoolDirectory' | 'fetchFromPeer' | 'prepare'
> {
  readonly wal: RecoveryWal;
  readonly socket: string;
  /** The program that PostgreSQL runs for every file. */
  readonly command: string;
}

/** Serves requests until `close` is called. */
export async function openRecoverySource(options: RecoverySourceOptions): Promise<RecoverySource> {
  const { wal, socket, command, ...rest } = options;
  const restorer = new Restorer({
    ...rest,
    segmentBytes: wal.segmentBytes,
    belongs: (file) => isIn(wal, file),
    mayAskPeers: () => true,
  });
  await restorer.open();
  const server = await openWalSocket(socket, async (question, gone) =>
    question.verb === 'archive'
      ? later('WAL archiving is disabled for temporary database copies')
      : await restorer.restore(question, gone),
  );
  return {
    restoreCommand: `exec ${command} ${socket} recover "%f" "%p"`,
    close: async () => {
      restorer.rest();
      server.close();
      await rm(socket, { force: true });
    },
  };
}

function isIn({ segments, histories, segmentBytes }: RecoveryWal, file: WalFile): boolean {
  if (file.kind === 'history') return file.timeline in histories;
  const segment = parseSegment(renderWalFile(file), segmentBytes);
  return segment !== null && contains(segments, segment);
}
