/** Measures the archive's backlog, free space, recovery window and damage for the server's report. */
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import {
  findArchiveGap,
  isPersistentArchiveGap,
  trackArchiveGap,
} from '../../core/backups/archive/gap';
import { mergeSegmentInventories } from '../../core/backups/archive/inventory';
import { segmentFileEndLsn } from '../../core/backups/archive/wal-files';
import { classifyVolumeSpace } from '../../core/model/disk-space';
import { type ArchiveReport } from '../../core/model/protocol';
import { type ArchiveDiskSpace } from './archive-store';
import { type LastArchivedFile } from './archiver';
import { type TimestampedWalPosition } from './open-segment-archiver';
import { GrowthRateEstimator } from '../volume/growth-rate';
import { type DatabaseSystemIdentity } from './peer-archives';
import { trackRecoveryWindow } from './recovery-window';
import { workerInterval } from '../workers/interval';
import { newestTimelineHistory } from '../../core/postgres/timelines';
import { type VolumeSpace } from '../../core/model/types/storage';
import { findBlockingDamage, listGapSegments } from '../../core/backups/archive/damaged-wal';
import { type ArchiveContext, type OpenArchive } from './open-archive';

/** Interval between checks of the volume and of the peers' archives. */
export const MAINTENANCE_INTERVAL_MS = workerInterval(10_000);
/**
 * The minimum sampling period for the archive's growth rate, so that a single new backup is not
 * mistaken for sustained growth.
 */
const GROWTH_KNOWN_AFTER_MS = 10 * 60_000;
/** How long the peers have to offer an intact copy before a damaged segment is reported. */
const REPLACEMENT_WAIT_MS = 3 * MAINTENANCE_INTERVAL_MS;

export class ArchiveMonitor {
  readonly #context: ArchiveContext;
  readonly #growth = new GrowthRateEstimator(GROWTH_KNOWN_AFTER_MS);
  #space: VolumeSpace | null = null;
  #damage: { readonly file: string | null; readonly sinceMs: number } = { file: null, sinceMs: 0 };

  constructor(context: ArchiveContext) {
    this.#context = context;
  }

  /**
   * The rate, in bytes per second, at which WAL accumulates on the data volume while archiving is
   * failing or paused. Null if archiving works or the rate is unknown.
   */
  get walBacklogGrowthRate(): number | null {
    if (this.#context.current === null) return null;
    const { failure, pausedForMs, bytesPerSecond } = this.#context.current.archiver.state;
    return failure === null && pausedForMs === null ? null : bytesPerSecond;
  }

  /** `walEnd` is the server's WAL position, or null if it has no WAL that should be archived. */
  report(walEnd: WalEndPosition | null): ArchiveReport | null {
    const { current, options, histories, repairer } = this.#context;
    if (current === null) return null;
    const { archiver, openSegmentArchiver, database, window, gap } = current;
    const { lastArchived: last, waiting, pausedForMs } = archiver.state;
    const failure = archiver.state.failure ?? openSegmentArchiver.failure;
    return {
      last:
        last === null ? null : buildLastArchivedReport(last, database, openSegmentArchiver.copied),
      failure: failure === null ? null : { ...failure, forMs: Date.now() - failure.sinceMs },
      // The report format requires a number even if the files could not be counted. That error is
      // reported separately as a worker failure.
      waiting: waiting ?? 0,
      pausedLeftMs: pausedForMs === null ? null : Math.round(pausedForMs),
      room: this.#space,
      window: window?.(options.backups(), histories.all) ?? null,
      ...(isPersistentArchiveGap(gap) ? { missingFile: gap.file } : {}),
      ...this.#reportDamage(current),
      behindMs: openSegmentArchiver.measureLagMs(walEnd),
      hasWalOf: repairer.copiedPeers,
    };
  }

  /**
   * Measures the archiving backlog, the free space and the recovery window. The backlog is counted
   * first, so that it is still reported if the archive volume is failing, which is when it matters
   * most.
   */
  async inspect(): Promise<void> {
    const parts = this.#context.current;
    if (parts === null) return;
    try {
      // There is no data directory during a clone or a restore.
      await parts.archiver.countWaiting().catch(fallbackIfNotFound(0));
    } finally {
      await this.#inspectVolume(parts);
    }
  }

  async #inspectVolume(parts: OpenArchive): Promise<void> {
    const { options, peers, histories } = this.#context;
    const { store, database, archiver } = parts;
    await store.open();
    this.#space = this.#measureSpace(await store.space());
    await histories.read(store);
    parts.window = await trackRecoveryWindow(parts);
    const gap = findArchiveGap({
      segmentBytes: database.segmentBytes,
      inventory: store.inventory,
      known: peers.mergeInventories(store.inventory, store.losses.segments()),
      backups: options.backups(),
      histories: histories.all,
      hasHistory: (timeline) => store.has({ kind: 'history', timeline }),
    });
    const isPaused = archiver.state.pausedForMs !== null;
    parts.gap = trackArchiveGap(parts.gap, gap, { nowMs: performance.now(), isPaused });
  }

  #reportDamage({ store, database }: OpenArchive): Pick<ArchiveReport, 'damagedSegment'> {
    const { options, peers, histories } = this.#context;
    const { segmentBytes } = database;
    const lineage = newestTimelineHistory(histories.all);
    const gaps = listGapSegments(lineage, segmentBytes);
    const damaged = mergeSegmentInventories(store.losses.segments('damaged'), gaps);
    let file: string | null = null;
    if (damaged.length > 0) {
      const [backups, inventory] = [options.backups(), peers.mergeInventories(store.inventory)];
      file = findBlockingDamage({ segmentBytes, backups, inventory }, damaged, lineage);
    }
    if (file !== this.#damage.file) this.#damage = { file, sinceMs: performance.now() };
    const isWaiting =
      peers.hasPeers && performance.now() - this.#damage.sinceMs < REPLACEMENT_WAIT_MS;
    return file === null || isWaiting ? {} : { damagedSegment: file };
  }

  #measureSpace({ totalBytes: sizeBytes, freeBytes }: ArchiveDiskSpace): VolumeSpace {
    const nowMs = performance.now();
    this.#growth.addSample(sizeBytes - freeBytes, nowMs);
    const bytesPerSecond = this.#growth.bytesPerSecond(nowMs);
    const trendBytesPerSecond = this.#growth.trendBytesPerSecond(freeBytes);
    return classifyVolumeSpace(
      { sizeBytes, freeBytes, bytesPerSecond, trendBytesPerSecond },
      this.#space?.stage ?? 'ample',
    );
  }
}

/**
 * Describes the last archived file. If the open segment was copied more recently, the time of that
 * copy is reported instead.
 */
function buildLastArchivedReport(
  { file, atMs }: LastArchivedFile,
  { segmentBytes }: DatabaseSystemIdentity,
  copied: TimestampedWalPosition | null,
): ArchiveReport['last'] {
  const endLsn = segmentFileEndLsn(file, segmentBytes);
  const at = new Date(atMs).toISOString();
  const latest = copied !== null && copied.at > at ? copied.at : at;
  return { file, at: latest, ...(endLsn === null ? {} : { endLsn }) };
}
