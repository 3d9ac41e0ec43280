/** The parts of the archive that belong to one database system, and are discarded when it is replaced. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type PeerClient } from '../../adapters/control/peer-client';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { type Log } from '../../adapters/log';
import { type BaseBackup } from '../../core/backups/archive/backups';
import { type TrackedArchiveGap } from '../../core/backups/archive/gap';
import { formatStoredWalFileName } from '../../core/backups/archive/stored-files';
import {
  parseWalFileName,
  type WalFile,
  type WalSegment,
} from '../../core/backups/archive/wal-files';
import { type Compression } from '../../core/model/spec/spec';
import { ArchiveStore } from './archive-store';
import { Archiver } from './archiver';
import { OpenSegmentArchiver } from './open-segment-archiver';
import { type TimelineHistoryCache } from './histories';
import {
  type ManualPromotionGuard,
  type ManualPromotionGuardOptions,
} from '../manual-runs/manual-promotion';
import { type ArchiveMetricsRecorder } from '../instance-metrics';
import { type PeerArchives, type DatabaseSystemIdentity } from './peer-archives';
import { type RecoveryWindowTracker } from './recovery-window';
import { type ArchiveRepairer } from './repair';
import { WalRestorer, type WalRestorerOptions } from './restorer';
import { ArchiveScrubber } from './scrub';
import { newestTimelineHistory, parseTimelineHistory } from '../../core/postgres/timelines';
import { ScrubPosition } from './scrub-position';
import { mayBeUnfinished } from '../../core/backups/archive/damaged-wal';

export interface ArchiveOptions extends Pick<ManualPromotionGuardOptions, 'readControl'> {
  /** Mount point of the archive volume. */
  readonly volume: string;
  readonly socket: string;
  readonly walDirectory: string;
  /** Whether `pg_wal` may hold partly copied segments, which must never be archived. */
  readonly isWalUnusable?: () => Promise<boolean>;
  /** A scratch directory on the data volume. Its contents are always disposable. */
  readonly spoolDirectory: string;
  readonly peers: Pick<PeerClient, 'listArchive' | 'openArchived'>;
  /** Returns the backups on this volume from which recovery can start. */
  readonly backups: () => readonly BaseBackup[];
  /** The recorder for archive metrics. If absent, no metrics are recorded. */
  readonly meter?: ArchiveMetricsRecorder;
  /** False if the segments are placeholders, as in benchmarks. */
  readonly checksRecords?: false;
  readonly log: Log;
}

export interface OpenArchive {
  readonly database: DatabaseSystemIdentity;
  readonly store: ArchiveStore;
  readonly archiver: Archiver;
  readonly restorer: WalRestorer;
  readonly openSegmentArchiver: OpenSegmentArchiver;
  readonly scrub: ArchiveScrubber;
  readonly fetchFromPeer: WalRestorerOptions['fetchFromPeer'];
  window: RecoveryWindowTracker | null;
  gap: TrackedArchiveGap | null;
}

/** What the parts of the archive share. */
export interface ArchiveContext {
  readonly options: ArchiveOptions;
  readonly peers: PeerArchives;
  readonly histories: TimelineHistoryCache;
  readonly repairer: ArchiveRepairer;
  readonly manualPromotions: ManualPromotionGuard;
  /** Null until a database system has been selected. */
  readonly current: OpenArchive | null;
}

interface OpeningOptions {
  readonly compression: Compression;
  readonly mayAskPeers: () => boolean;
  readonly switchWal: () => Promise<unknown>;
}

export function requireOpen({ current }: ArchiveContext): OpenArchive {
  if (current === null) throw new Error('the WAL archive has not been opened yet');
  return current;
}

export function createOpenArchive(
  context: ArchiveContext,
  database: DatabaseSystemIdentity,
  { compression, mayAskPeers, switchWal }: OpeningOptions,
): OpenArchive {
  const { options, peers, histories, manualPromotions } = context;
  const { volume, walDirectory, spoolDirectory, meter, log } = options;
  const { segmentBytes } = database;
  const recordCheck = {
    mayBeUnfinished: async (segment: WalSegment): Promise<boolean> =>
      await maySegmentBeUnfinished(context, segment, store, segmentBytes),
  };
  const store: ArchiveStore = new ArchiveStore({
    ...database,
    volume,
    compression,
    mayDiffer: (file) => file.kind === 'partial' || !histories.isInHistory(file, segmentBytes),
    ...(options.checksRecords === false ? {} : { recordCheck }),
    onCorrupt: (stored, because) => {
      const file = formatStoredWalFileName(stored);
      log.error('Dropped a WAL file from the archive because it is corrupt or missing on disk', {
        file,
        because,
      });
    },
  });
  const fetchFromPeer: OpenArchive['fetchFromPeer'] = async (file, destination, signal) =>
    await peers.fetch(file, { database, destination }, signal);
  const put: ArchiveStore['put'] = async (file, path) => {
    await manualPromotions.detect();
    return await store.put(file, path);
  };
  const shared = { store, walDirectory, spoolDirectory, segmentBytes };
  const archiver = new Archiver({ ...shared, store: { put }, meter, log });
  const isInHistory = (file: WalFile): boolean => histories.mayReplay(file, segmentBytes);
  const scrubPosition = new ScrubPosition(join(store.directory, 'scrub-position'), log);
  return {
    database,
    store,
    archiver,
    restorer: new WalRestorer({ ...shared, isInHistory, mayAskPeers, fetchFromPeer }),
    openSegmentArchiver: new OpenSegmentArchiver({ ...shared, archiver, histories, switchWal }),
    scrub: new ArchiveScrubber(store, scrubPosition),
    fetchFromPeer,
    window: null,
    gap: null,
  };
}

/** A standby archives the last segment of a timeline before the history file that ends it. */
async function maySegmentBeUnfinished(
  { options: { walDirectory }, histories }: ArchiveContext,
  segment: WalSegment,
  store: ArchiveStore,
  segmentBytes: number,
): Promise<boolean> {
  const names = await readdir(walDirectory).catch(fallbackIfNotFound([]));
  const name = names.toSorted().findLast((each) => each.endsWith('.history')) ?? '';
  const timeline = parseWalFileName(name)?.timeline ?? 0;
  let newest = newestTimelineHistory(histories.all);
  if (timeline > newest.timeline) {
    newest = {
      timeline,
      history: parseTimelineHistory(await readFile(join(walDirectory, name), 'utf8')),
    };
  }
  // Until the archived history files have been loaded, the decision is left to the scrubber.
  const archived = store.historyFiles().at(-1)?.file.timeline ?? 0;
  return (
    archived > Math.max(newest.timeline, segment.timeline) ||
    mayBeUnfinished(segment, newest, segmentBytes)
  );
}
