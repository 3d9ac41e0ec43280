/**
 * Implements a server's background tasks for one off-site location. The tasks share an index but
 * run independently.
 */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import {
  selectBaseBackups,
  describeTimelineMismatch,
  type BaseBackup,
} from '../../core/backups/archive/backups';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { parseWalFileName, segmentNumberAtLsn } from '../../core/backups/archive/wal-files';
import { markAbandonedChains } from '../../core/backups/damage';
import { OperatingError } from '../../core/base/errors';
import { type OffSiteReport } from '../../core/model/protocol';
import {
  computeOffSiteCoverage,
  findCorruptObjects,
  findCorruptParts,
  type OffSiteCoverage,
  type OffSiteStoreContents,
} from '../../core/backups/off-site/coverage';
import { describeCorruptObjects, uploadPartId } from '../../core/backups/off-site/damage';
import { MAX_KNOWN_PARTS } from '../../core/backups/off-site/known-damage';
import {
  OPEN_SEGMENT_PREFIX,
  OWNER_MARKER_PREFIX,
  WITHOUT_WAL_MARKER_PREFIX,
} from '../../core/backups/off-site/items';
import {
  newestRecoverablePosition,
  addWalPositionSample,
  dateRecoveryPoint,
  type ReceivedWalPosition,
} from '../../core/backups/off-site/positions';
import {
  type DrillCorruptionReport,
  type WalPositionAtTimestamp,
  type OffSiteCatalogue,
  type OffSiteStoreReport,
  type UploadContext,
} from '../../core/model/protocol/off-site-report';
import { newestTimelineHistory, findTimelineHistory } from '../../core/postgres/timelines';
import { type Archive, type WalArchiveReader } from '../archive/archive';
import { type BackupManager } from '../backup/backups';
import { type RetentionContext, readClocks } from '../retention/retention';
import { type WorkerRunContext } from '../workers/worker';
import { BackupUploader } from './backup-upload';
import { OffSiteObjectDeleter } from './deletions';
import { DumpScrubber } from './dump-scrub';
import { KeyRotation } from './key-rotation';
import { type StoreListingStats, type OffSiteLocation } from './location';
import { OpenSegmentRepairer } from './open-repair';
import { OpenSegmentUploader } from './open-upload';
import { assertSameWalHistory } from './ownership';
import { LongRunningTransfer, yieldPeriodically, type TransferRunContext } from './pacing';
import { NO_RETAINED_DAMAGE } from '../../core/backups/off-site/retained-damage';
import {
  applyOffSiteRetention,
  inspectRetainedObjects,
  listUndescribedBackups,
  listUnreadableBackups,
} from './store-retention';
import { WalUploader } from './wal-upload';
import { summarizeBackup } from '../../core/backups/backup';
import {
  summarizeStoredBackups,
  listStoredTierBackups,
} from '../../core/backups/retention/off-site';
import { ScrubPosition } from '../archive/scrub-position';
import {
  permitAbandonedUploads,
  permitSupersededUploads,
  permitUnusedMarkers,
  permitReplacedInvalidUploads,
} from '../../core/backups/retention/gate';
import { findOverlookedBackups } from './second-listing';

export interface OffSiteSessionOptions {
  readonly archive: Pick<Archive, 'database' | 'isQuiet' | 'stored' | 'segmentInUse' | 'fetchFile'>;
  readonly backups: Pick<
    BackupManager,
    'ids' | 'listed' | 'files' | 'openFile' | 'wasIntactAfter' | 'growing'
  >;
  readonly archiveVolume: string;
  /** A directory for temporary files. */
  readonly spoolDirectory: string;
  /** The base interval between store listings. Large stores are listed less often. */
  readonly listIntervalMs: number;
  /** How often to verify that the uploaded parts of the open WAL segment still exist. */
  readonly confirmIntervalMs?: number;
  readonly handoverMs?: number;
  /** The interval between downloads that verify a part of a dump. */
  readonly scrubIntervalMs?: number;
  readonly log: Log;
}

/** The state of the cluster according to the last heartbeat response. */
export interface OffSiteClusterContext {
  /** Null if the response has no upload context. */
  readonly clusterUid: string | null;
  readonly primary: WalPositionAtTimestamp | null;
  readonly drill: DrillCorruptionReport | undefined;
  readonly succession: UploadContext['succession'];
  /** The end of the primary's WAL or, if that is unknown, the end of this server's WAL. */
  readonly end: WalEndPosition | null;
  readonly retentionContext: RetentionContext;
  /** When the response was received, on the monotonic clock. */
  readonly receivedAtMs: number;
}

/**
 * If the store has more objects than this, the listing interval grows in proportion to the object
 * count, because providers charge for list requests.
 */
const OBJECTS_PER_INTERVAL = 50_000;
const MAX_REPORTED_RANGES = 100;
const MAX_REPORTED_IDS = 10_000;
const MAX_REPORTED_LOSSES = 20;
const INTERVALS_MAX = 12;
const LISTING_GRACE_MS = 60_000;
/**
 * How long deletions remain allowed after an operator response. After that, another server may have
 * taken over as the uploader.
 */
const DELETION_PERMIT_MS = 10_000;
/** A new uploader leaves open segments alone for this long, because another may still append to them. */
const HANDOVER_MS = 2 * DELETION_PERMIT_MS;

export class OffSiteSession {
  readonly location: OffSiteLocation;
  readonly wal: WalUploader;
  readonly scrubber: DumpScrubber;
  readonly transfers: Readonly<
    Record<'backups' | 'reencryption' | 'cleanup' | 'retention', LongRunningTransfer>
  >;
  readonly #options: OffSiteSessionOptions;
  readonly #open: OpenSegmentUploader;
  readonly #openRepair: OpenSegmentRepairer;
  readonly #rotation: KeyRotation;
  readonly #backups: BackupUploader;
  readonly #cleanup: OffSiteObjectDeleter;
  readonly #expiry: OffSiteObjectDeleter;
  readonly #archive: WalArchiveReader;
  #facts: OffSiteClusterContext;
  #timeline: number | null = null;
  #samples: readonly ReceivedWalPosition[] = [];
  #inspected = { listing: null as StoreListingStats | null, damage: NO_RETAINED_DAMAGE };
  #summaries: Pick<OffSiteCatalogue, 'backups' | 'tierBackups'> & { key: string } = {
    key: '',
    backups: [],
  };
  readonly #beganAtMs = performance.now();
  #isOwner = false;
  #retained: StoreListingStats | null = null;
  #cached: { inputs: readonly unknown[]; coverage: OffSiteCoverage } | null = null;

  constructor(
    options: OffSiteSessionOptions,
    location: OffSiteLocation,
    archive: WalArchiveReader,
    facts: OffSiteClusterContext,
  ) {
    this.#options = options;
    this.location = location;
    this.#archive = archive;
    this.#facts = facts;
    this.wal = new WalUploader({
      location,
      archive: async () => await this.#currentArchive(),
      firstUrgentSegment: () => this.#firstUrgentSegment(),
    });
    this.scrubber = new DumpScrubber(
      location,
      new ScrubPosition(
        join(options.archiveVolume, archive.systemIdentifier, 'off-site-scrub-position'),
        options.log,
      ),
      options.scrubIntervalMs,
    );
    this.#open = new OpenSegmentUploader(location, options.confirmIntervalMs);
    this.#openRepair = new OpenSegmentRepairer(location, this.#open);
    this.#backups = new BackupUploader({ ...options, location, localIds: () => this.#localIds });
    const isPermitted = (): boolean =>
      performance.now() - this.#facts.receivedAtMs < DELETION_PERMIT_MS;
    this.#cleanup = new OffSiteObjectDeleter(location, isPermitted);
    this.#expiry = new OffSiteObjectDeleter(location, isPermitted);
    this.#rotation = new KeyRotation(location, this.#open, isPermitted);
    this.transfers = {
      backups: new LongRunningTransfer(async (work) => await this.#backups.run(work)),
      reencryption: new LongRunningTransfer(async (work) => await this.#rotation.run(work)),
      cleanup: new LongRunningTransfer(async (work) => await this.#cleanUp(work)),
      retention: new LongRunningTransfer(async (work) => await this.#retain(work)),
    };
    this.follow(facts);
  }

  /**
   * Whether the location has been verified as belonging to this cluster. Uploads and deletions
   * require this.
   */
  get isOwner(): boolean {
    return this.#isOwner;
  }

  get isListingDue(): boolean {
    const { listing } = this.location;
    if (listing === null || listing.checkedDrill !== this.#facts.drill?.id) return true;
    return (
      performance.now() >= listing.startedAtMs + listing.durationMs + this.#intervalMs(listing)
    );
  }

  follow(facts: OffSiteClusterContext): void {
    this.#facts = facts;
    this.#timeline = facts.end?.timeline ?? this.#timeline;
    if (facts.primary !== null) {
      const sample = { ...facts.primary, receivedAtMs: facts.receivedAtMs };
      this.#samples = addWalPositionSample(this.#samples, sample, this.#covered());
    }
  }

  close(): void {
    for (const transfer of Object.values(this.transfers)) transfer.cancel();
  }

  /**
   * Verifies that the location belongs to this cluster, and writes the ownership marker if it is
   * missing.
   */
  async claim(work: WorkerRunContext): Promise<void> {
    const { location } = this;
    const { clusterUid, end, succession } = this.#facts;
    const owners = location.index.listIds(OWNER_MARKER_PREFIX);
    if (clusterUid === null ? this.#isOwner : owners.includes(clusterUid)) {
      this.#isOwner = true;
      return;
    }
    if (!this.#isOwner || owners.length > 0) {
      this.#isOwner = false;
      if (end === null) return;
      const archive = await this.#currentArchive();
      const readSegment = async (name: string): Promise<Buffer | null> =>
        await this.#readSegment(name);
      await assertSameWalHistory({
        location,
        open: this.#open,
        archive,
        end,
        readSegment,
        work,
        succession,
      });
    }
    if (clusterUid !== null) {
      await location.putMarker(OWNER_MARKER_PREFIX + clusterUid, '', work);
    }
    this.#isOwner = true;
  }

  /** Uploads any new WAL in the open segment, and returns whether there was any. */
  async uploadOpenSegment(work: WorkerRunContext): Promise<boolean> {
    const archive = await this.#currentArchive();
    const hasGrown = await this.#open.run(this.#options.archive.segmentInUse, archive, work);
    await this.#openRepair.run(this.#facts.primary, work);
    // Verify the existing parts after uploading, so that a failed list request does not block the
    // upload.
    await this.#open.confirmIfDue(work);
    return hasGrown;
  }

  /**
   * Returns the off-site status, or null until the location has been verified as belonging to this
   * cluster.
   */
  report(): Omit<OffSiteReport, 'problem'> | null {
    const { listing, backups } = this.location;
    if (listing === null || !this.#isOwner) return null;
    const { waiting } = this.wal;
    const { progress } = this.#backups;
    const waitingBackups = this.#backups.missing.length;
    const since = [this.wal, this.#open].flatMap(({ waitingSinceMs }) => waitingSinceMs ?? []);
    return {
      waiting: waiting === null ? null : waiting + waitingBackups,
      ...(waitingBackups === 0 ? {} : { waitingBackups }),
      behindMs:
        since.length === 0 ? null : Math.max(0, Math.round(Date.now() - Math.min(...since))),
      backups: backups.length,
      ...(progress === null ? {} : { progress }),
      store: {
        listingAgeMs: Math.round(performance.now() - listing.startedAtMs),
        listingMaxAgeMs: Math.round(
          this.#intervalMs(listing) + 3 * listing.durationMs + LISTING_GRACE_MS,
        ),
        ...dateRecoveryPoint(this.#covered(), {
          wallMs: Date.now(),
          monotonicMs: performance.now(),
        }),
        obstacle: this.#obstacle(),
        oldKeyItems: this.#rotation.oldKeyItems,
        countsAllSystems: true,
        keyTags: this.location.remote.keyTags,
        warnings: this.#warnings(),
        damagedParts: findCorruptParts(this.#contents())
          .map(uploadPartId)
          .toSorted()
          .slice(0, MAX_KNOWN_PARTS),
        ...this.#describeLoss(),
        checkedDrill: listing.checkedDrill,
        catalogue: this.#catalogue(),
      },
    };
  }

  #catalogue(): OffSiteCatalogue {
    const { backups, listing, segmentBytes, index } = this.location;
    const { inventory } = index;
    const withoutWal = index.listIds(WITHOUT_WAL_MARKER_PREFIX);
    const { offSiteRules } = this.#facts.retentionContext;
    const key = JSON.stringify([backups.map(({ id }) => id), listing, offSiteRules, withoutWal]);
    if (this.#summaries.key !== key) {
      const histories = this.#archive.histories();
      const store = {
        segmentBytes,
        inventory,
        histories,
        withoutWal,
        backups: markAbandonedChains(
          backups.map((each) => summarizeBackup(each)),
          (timeline) => findTimelineHistory(timeline, histories),
        ),
      };
      const clocks = readClocks(this.#facts.retentionContext);
      this.#summaries = {
        key,
        backups: summarizeStoredBackups(store, offSiteRules, clocks),
        tierBackups: offSiteRules && listStoredTierBackups(store, offSiteRules),
      };
    }
    const ids =
      offSiteRules === undefined
        ? {}
        : {
            tierBackups: this.#summaries.tierBackups,
            ids: backups
              .map(({ id }) => id)
              .toSorted()
              .slice(-MAX_REPORTED_IDS),
          };
    return {
      ...ids,
      backups: this.#summaries.backups,
      inventory: inventory.slice(-MAX_REPORTED_RANGES),
    };
  }

  #describeLoss(): Pick<OffSiteStoreReport, 'loss' | 'lostBackups'> {
    if (this.#facts.retentionContext.offSiteRules === undefined) return {};
    const { damagedIds, gap } = this.#inspected.damage;
    const localIds = this.#localIds;
    const ids = [...damagedIds, ...listUnreadableBackups(this.location)]
      .filter((each) => !localIds.includes(each))
      .slice(0, MAX_REPORTED_LOSSES);
    if (ids[0] === undefined) return gap === null ? {} : { loss: gap };
    const lost = this.location.described.filter(({ id }) => ids.includes(id));
    return {
      loss: `backup ${ids[0]} ${this.location.isBackupArchived(ids[0]) ? 'is in an archive tier' : 'is damaged or cannot be decrypted'}`,
      lostBackups: lost.map((each) => summarizeBackup(each)),
    };
  }

  #obstacle(): OffSiteStoreReport['obstacle'] {
    const obstacle = this.#coverage()?.obstacle ?? null;
    const message = obstacle?.reason === 'RemoteKeyMissing' ? this.#describeArchived() : null;
    return message === null ? obstacle : { reason: 'NoBackup', message };
  }

  #describeArchived(): string | null {
    const [part] = this.location.archivedParts;
    return part === undefined
      ? null
      : `some files cannot be read because they are in an archive tier, such as ${part.item}`;
  }

  #describeUnreadable(damagedCount: number): readonly string[] {
    const archived = this.#describeArchived();
    if (archived !== null) return [archived];
    const { unreadable } = this.location.index;
    const [example] = unreadable;
    return example === undefined || unreadable.size <= damagedCount
      ? []
      : [`some files cannot be decrypted, such as ${example} (${unreadable.size} in total)`];
  }

  #warnings(): readonly string[] {
    const warnings = [...this.#backups.warnings];
    const damaged = findCorruptObjects(this.#contents());
    if (damaged.length > 0 && this.#obstacle()?.reason !== 'RemoteDamaged') {
      warnings.push(describeCorruptObjects(damaged));
    }
    warnings.push(...this.#describeUnreadable(damaged.length));
    const { damagedIds, gap } = this.#inspected.damage;
    if (gap !== null) warnings.push(gap);
    const [incomplete] = damagedIds;
    if (incomplete !== undefined) warnings.push(`a part of backup ${incomplete} is missing`);
    const [backup] = listUndescribedBackups(this.location);
    if (backup !== undefined) {
      warnings.push(`retention is suspended because backup ${backup} is unreadable`);
    }
    if ((this.#expiry.refusal ?? this.#cleanup.refusal) !== null) {
      warnings.push(
        'obsolete objects cannot be removed because the off-site store rejects delete requests',
      );
    }
    return warnings;
  }

  #intervalMs({ objects }: StoreListingStats): number {
    const intervals = Math.min(INTERVALS_MAX, Math.max(1, objects / OBJECTS_PER_INTERVAL));
    return this.#options.listIntervalMs * intervals;
  }

  #contents(): OffSiteStoreContents {
    const { index, segmentBytes, backups } = this.location;
    return {
      index,
      segmentBytes,
      backups: selectBaseBackups(backups),
      described: selectBaseBackups(this.location.described),
      openBytes: (run) => this.#open.bytesOf(run),
    };
  }

  /**
   * Returns the restorable WAL range, which is cached because every heartbeat needs it. Null while
   * the cluster's timeline is unknown.
   */
  #coverage(): OffSiteCoverage | null {
    if (this.#timeline === null) return null;
    const { index, listing } = this.location;
    const histories = this.#archive.histories();
    const inputs = [listing, index.revision, this.#timeline, histories];
    if (this.#cached?.inputs.every((input, at) => input === inputs[at]) !== true) {
      this.#cached = {
        inputs,
        coverage: computeOffSiteCoverage(this.#contents(), this.#timeline, histories),
      };
    }
    return this.#cached.coverage;
  }

  #covered(): ReceivedWalPosition | null {
    const coverage = this.#coverage();
    return coverage?.obstacle === null ? newestRecoverablePosition(this.#samples, coverage) : null;
  }

  async #cleanUp(work: TransferRunContext): Promise<void> {
    await this.#open.measure(work);
    const { handoverMs = HANDOVER_MS } = this.#options;
    const isNew = performance.now() - this.#beganAtMs < handoverMs;
    let visited = 0;
    for (const entry of this.location.index.redundant) {
      if (this.#cleanup.isSuspended) break;
      if (isNew && entry.startsWith(OPEN_SEGMENT_PREFIX)) continue;
      const obsolete = permitSupersededUploads(this.#contents(), entry, {
        own: this.#open.replacementFor(entry),
        coverage: this.#coverage(),
      });
      await this.#cleanup.remove(obsolete, work);
      await yieldPeriodically(++visited, work);
    }
    const { invalidVersions, locate } = await this.#currentArchive();
    for (const invalid of invalidVersions) {
      const intact = locate(invalid.file)?.stored;
      await this.#cleanup.remove(
        permitReplacedInvalidUploads(this.location.index, invalid, intact),
        work,
      );
    }
    await this.#cleanup.remove(permitUnusedMarkers(this.location.index), work);
    if (!isNew) await this.#open.markOldKeyUploads(this.#open.newestEntry ?? '', work);
  }

  /**
   * Applies retention once after each listing, so that decisions are based on the store's actual
   * contents.
   */
  async #retain(work: TransferRunContext): Promise<void> {
    const { location } = this;
    const { listing } = location;
    const { retentionContext } = this.#facts;
    const deletions = this.#expiry;
    if (listing === this.#retained || retentionContext.timeline === null) return;
    const archive = await this.#currentArchive();
    const localIds = this.#localIds;
    const inputs = { location, archive, localIds, retentionContext };
    if (listing !== this.#inspected.listing) {
      this.#inspected = { listing, damage: inspectRetainedObjects(inputs) };
    }
    if (deletions.isSuspended) return;
    const { incompleteIds, damagedIds } = this.#inspected.damage;
    await applyOffSiteRetention({ ...inputs, deletions, damagedIds, log: this.#options.log, work });
    const contents = this.#contents();
    const overlooked = await findOverlookedBackups(location, localIds, work);
    // A newer listing has not been inspected for damage yet.
    if (location.listing !== listing) return;
    const wanted = this.#localIds.concat(
      this.#options.backups.growing?.id ?? [],
      incompleteIds,
      overlooked,
    );
    await deletions.remove(permitAbandonedUploads(contents, wanted), work);
    this.#retained = listing;
  }

  get #localIds(): readonly string[] {
    return this.#options.backups.ids(this.#archive.systemIdentifier);
  }

  #firstUrgentSegment(): number {
    const stored = selectBaseBackups(this.location.backups);
    const backups = stored.length > 0 ? stored : selectBaseBackups(this.#options.backups.listed);
    const newest = backups
      .filter((backup) => this.#isOnCurrentLineage(backup))
      .toSorted((a, b) => a.stoppedAtMs - b.stoppedAtMs)
      .at(-1);
    return segmentNumberAtLsn(newest?.startLsn ?? '0/0', this.location.segmentBytes);
  }

  #isOnCurrentLineage(backup: BaseBackup): boolean {
    return (
      describeTimelineMismatch(backup, newestTimelineHistory(this.#archive.histories())) === null
    );
  }

  async #currentArchive(): Promise<WalArchiveReader> {
    const archive = await this.#options.archive.stored();
    if (archive?.systemIdentifier === this.#archive.systemIdentifier) return archive;
    throw new OperatingError(
      'stale',
      'NotVerified',
      'the database on this server has been replaced',
    );
  }

  async #readSegment(name: string): Promise<Buffer | null> {
    const { archive, spoolDirectory } = this.#options;
    const file = parseWalFileName(name);
    if (file === null) return null;
    const isArchived = (await this.#currentArchive()).locate(file) !== null;
    const open = archive.segmentInUse;
    if (!isArchived && open?.name === name) return await readFile(open.path);
    const path = join(spoolDirectory, `${name}.compare`);
    try {
      return (await archive.fetchFile(file, path)) ? await readFile(path) : null;
    } finally {
      await rm(path, { force: true });
    }
  }
}
