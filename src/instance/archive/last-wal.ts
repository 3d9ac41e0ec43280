/** Exchanges WAL between the archive and the `pg_wal` of a server that is not running. */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { formatWalFileName } from '../../core/backups/archive/wal-files';
import { listTimelineWal } from '../../core/backups/restore/replay-range';
import { errorMessage } from '../../core/base/errors';
import { type ArchiveStore } from './archive-store';
import { listWalFilesReadyToArchive } from './ready-files';
import {
  archiveUnfinishedSegments,
  archiveUnmarkedSegments,
  findLastMarkedSegment,
  refillEmptiedWal,
} from './remaining-wal';
import { readOpenCopy } from './stored-wal';
import { newestTimelineHistory } from '../../core/postgres/timelines';
import { type ArchiveContext, requireOpen } from './open-archive';

/** Timeout for archiving at shutdown. Docker kills the container after its stop grace period. */
const FINISH_MAX_MS = 2000;

/**
 * Archives the remaining WAL after PostgreSQL has shut down for the last time in this container,
 * so that no WAL is lost if the data volume is deleted. This is necessary because PostgreSQL
 * closes its last segment after its archiver has been told to exit.
 */
export async function archiveAtShutdown(archive: ArchiveContext): Promise<void> {
  const { current, options } = archive;
  if (current === null || current.archiver.state.pausedForMs !== null) return;
  const { walDirectory, isWalUnusable, log } = options;
  const putAll = (async (): Promise<void> => {
    if ((await isWalUnusable?.()) === true) return;
    for (const file of await listWalFilesReadyToArchive(walDirectory)) {
      await current.store.put(file, join(walDirectory, formatWalFileName(file)));
    }
    await putUnmarked(archive);
  })().catch((error: unknown) => {
    log.warn('Could not archive the remaining WAL at shutdown', { error: errorMessage(error) });
  });
  await Promise.race([putAll, pause(FINISH_MAX_MS, undefined, { ref: false })]);
}

/** Saves the complete segments that PostgreSQL has not marked, if it stopped before they were noticed. */
export async function putUnmarked(archive: ArchiveContext): Promise<void> {
  const { store, database } = requireOpen(archive);
  const { walDirectory } = archive.options;
  const last = await findLastMarkedSegment(walDirectory, database.segmentBytes);
  await archiveUnmarkedSegments(last, { ...database, store, walDirectory });
}

/** Saves the last WAL of the data directory. PostgreSQL must be stopped. `fetched` has files from the store. */
export async function putUnfinished(
  archive: ArchiveContext,
  checkpoint: WalEndPosition | null,
  fetched?: ArchiveStore,
): Promise<void> {
  const { store, database } = requireOpen(archive);
  const { options, peers, histories } = archive;
  await peers.refresh(database);
  const lineage = newestTimelineHistory(histories.all);
  const inventory = peers.mergeInventories(store.inventory);
  const last = listTimelineWal(lineage, { ...database, inventory }).segments.at(-1);
  await archiveUnfinishedSegments({
    store,
    database,
    walDirectory: (await options.isWalUnusable?.()) === true ? null : options.walDirectory,
    checkpoint,
    next: last === undefined ? null : { timeline: lineage.timeline, number: last.to + 1 },
    readPeerCopies: async (file) => {
      if (fetched !== undefined) return [await readOpenCopy(fetched, file)];
      const destination = join(options.spoolDirectory, file.segment);
      return await peers.readOpenCopies(file, { database, destination });
    },
  });
}

/** Call this after `Archive.prepare`, before a standby starts. */
export async function refillStandbyWal({
  current,
  options,
  histories,
}: ArchiveContext): Promise<void> {
  if (current === null) return;
  const { database, store } = current;
  await refillEmptiedWal({ ...database, store, walDirectory: options.walDirectory }, (file) =>
    histories.mayReplay(file, database.segmentBytes),
  );
}
