/** The off-site tasks of one server for one location. They share an index but never wait for each other. */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { baseBackupsOf, whyElsewhere, type BaseBackup } from '../../core/archive/backups';
import { type WalEnd } from '../../core/archive/behind';
import { parseWalFile, segmentAt } from '../../core/archive/wal-files';
import { OperatingError } from '../../core/errors';
import { type RemoteReport } from '../../core/protocol';
import {
  coverageOf,
  damagedObjects,
  type Coverage,
  type StoreContents,
} from '../../core/remote/coverage';
import { describeDamage } from '../../core/remote/damage';
import { OPEN, OWNER } from '../../core/remote/items';
import {
  abandonedBackups,
  replacedOpenRuns,
  replacedRuns,
  unusedMarkers,
} from '../../core/remote/obsolete';
import { newestCovered, withSample } from '../../core/remote/positions';
import { type DrillSuspects, type TimedPosition } from '../../core/remote/report';
import { newestLineage } from '../../core/replication/timelines';
import { type Archive, type StoredWal } from '../archive/archive';
import { type Backups } from '../backup/backups';
import { type Guidance } from '../retention/retention';
import { type WorkerRun } from '../workers/worker';
import { BackupUpload } from './backup-upload';
import { Deletions } from './deletions';
import { ItemWriter } from './item-writer';
import { type Listing, type Location } from './location';
import { OpenRepair } from './open-repair';
import { OpenUpload } from './open-upload';
import { requireSameHistory } from './ownership';
import { LongTransfer, pace, type TransferRun } from './pacing';
import { reencrypt } from './reencryption';
import { applyRetention, unreadableBackups } from './store-retention';
import { WalUpload } from './wal-upload';

export interface SessionOptions {
  readonly archive: Pick<Archive, 'database' | 'isQuiet' | 'stored' | 'segmentInUse' | 'bring'>;
  readonly backups: Pick<Backups, 'ids' | 'listed' | 'files' | 'openFile' | 'wasIntactAfter'>;
  /** A directory for temporary files. */
  readonly spoolDirectory: string;
  /** The interval between listings of a small store. */
  readonly listEveryMs: number;
  readonly log: Log;
}

/** The state of the cluster according to the last heartbeat response. */
export interface ClusterFacts {
  /** Null if the operator is older than 0.3.0. */
  readonly clusterUid: string | null;
  readonly primary: TimedPosition | null;
  readonly drill: DrillSuspects | undefined;
  /** The end of the primary's WAL, or of this server's if that is unknown. */
  readonly end: WalEnd | null;
  readonly guidance: Guidance;
  /** When the response was received, on the monotonic clock. */
  readonly receivedAtMs: number;
}

/** Listings cost money, so larger stores are listed less often. */
const OBJECTS_PER_INTERVAL = 50_000;
const INTERVALS_MAX = 12;
const LISTING_GRACE_MS = 60_000;
/**
 * Deletions are allowed only for this long after an operator response, because another server may
 * have become the uploader since.
 */
const DELETION_PERMIT_MS = 10_000;

export class Session {
  readonly location: Location;
  readonly wal: WalUpload;
  readonly transfers: Readonly<
    Record<'backups' | 'reencryption' | 'cleanup' | 'retention', LongTransfer>
  >;
  readonly #options: SessionOptions;
  readonly #open: OpenUpload;
  readonly #openRepair: OpenRepair;
  readonly #backups: BackupUpload;
  readonly #cleanup: Deletions;
  readonly #expiry: Deletions;
  readonly #archive: StoredWal;
  #facts: ClusterFacts;
  #timeline: number | null = null;
  #samples: readonly TimedPosition[] = [];
  #isOwner = false;
  #retained: Listing | null = null;
  #cached: { inputs: readonly unknown[]; coverage: Coverage } | null = null;

  constructor(
    options: SessionOptions,
    location: Location,
    archive: StoredWal,
    facts: ClusterFacts,
  ) {
    this.#options = options;
    this.location = location;
    this.#archive = archive;
    this.#facts = facts;
    this.wal = new WalUpload({
      location,
      archive: async () => await this.#currentArchive(),
      firstUrgentSegment: () => this.#firstUrgentSegment(),
    });
    this.#open = new OpenUpload(location);
    this.#openRepair = new OpenRepair(location, this.#open);
    this.#backups = new BackupUpload({ ...options, location, localIds: () => this.#localIds });
    const isPermitted = (): boolean =>
      performance.now() - this.#facts.receivedAtMs < DELETION_PERMIT_MS;
    this.#cleanup = new Deletions(location, isPermitted);
    this.#expiry = new Deletions(location, isPermitted);
    const writer = new ItemWriter(location);
    this.transfers = {
      backups: new LongTransfer(async (work) => await this.#backups.run(work)),
      reencryption: new LongTransfer(async (work) => await reencrypt(location, writer, work)),
      cleanup: new LongTransfer(async (work) => await this.#cleanUp(work)),
      retention: new LongTransfer(async (work) => await this.#retain(work)),
    };
    this.follow(facts);
  }

  /** Nothing is written or deleted until this is true. */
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

  follow(facts: ClusterFacts): void {
    this.#facts = facts;
    this.#timeline = facts.end?.timeline ?? this.#timeline;
    if (facts.primary !== null) {
      this.#samples = withSample(this.#samples, facts.primary, this.#covered());
    }
  }

  close(): void {
    for (const transfer of Object.values(this.transfers)) transfer.cancel();
  }

  /**
   * Verifies that the location belongs to this cluster, and writes the ownership marker if it is
   * missing.
   */
  async claim(work: WorkerRun): Promise<void> {
    const { location } = this;
    const { clusterUid, end } = this.#facts;
    const owners = location.index.idsIn(OWNER);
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
      await requireSameHistory({ location, open: this.#open, archive, end, readSegment, work });
    }
    if (clusterUid !== null) {
      const part = {
        item: OWNER + clusterUid,
        run: location.remote.newRun(),
        index: 0,
        isLast: true,
      };
      await location.put(part, Buffer.alloc(0), work);
    }
    this.#isOwner = true;
  }

  /** Returns whether new WAL was uploaded. */
  async uploadOpenSegment(work: WorkerRun): Promise<boolean> {
    const archive = await this.#currentArchive();
    const hasGrown = await this.#open.run(this.#options.archive.segmentInUse, archive, work);
    await this.#openRepair.run(this.#facts.primary, work);
    return hasGrown;
  }

  /** Null until the location is known to hold this cluster's history. */
  report(): Omit<RemoteReport, 'problem'> | null {
    const { listing, backups } = this.location;
    if (listing === null || !this.#isOwner) return null;
    const { waiting } = this.wal;
    const since = [this.wal, this.#open].flatMap(({ waitingSinceMs }) => waitingSinceMs ?? []);
    return {
      waiting: waiting === null ? null : waiting + this.#backups.missing.length,
      behindMs:
        since.length === 0 ? null : Math.max(0, Math.round(Date.now() - Math.min(...since))),
      backups: backups.length,
      store: {
        listingAgeMs: Math.round(performance.now() - listing.startedAtMs),
        listingMaxAgeMs: Math.round(
          this.#intervalMs(listing) + 3 * listing.durationMs + LISTING_GRACE_MS,
        ),
        restorableUntil: this.#covered()?.at ?? null,
        obstacle: this.#coverage()?.obstacle ?? null,
        oldKeyItems: this.#oldKeyItems(),
        warnings: this.#warnings(),
        checkedDrill: listing.checkedDrill,
      },
    };
  }

  #oldKeyItems(): number | null {
    const { remote, index } = this.location;
    return remote.hasOldKeys ? index.oldKey.size + Number(this.#open.needsOldKey) : null;
  }

  #warnings(): readonly string[] {
    const warnings = [...this.#backups.warnings];
    const { unreadable } = this.location.index;
    const [example] = unreadable;
    const damaged = damagedObjects(this.#contents());
    if (damaged.length > 0 && this.#coverage()?.obstacle?.reason !== 'RemoteDamaged') {
      warnings.push(describeDamage(damaged));
    }
    if (example !== undefined && unreadable.size > damaged.length) {
      warnings.push(`some files cannot be decrypted (${unreadable.size}, including ${example})`);
    }
    const [backup] = unreadableBackups(this.location);
    if (backup !== undefined) {
      warnings.push(`retention is suspended because backup ${backup} is unreadable`);
    }
    if ((this.#expiry.refusal ?? this.#cleanup.refusal) !== null) {
      warnings.push('the store refuses deletions, so obsolete objects remain');
    }
    return warnings;
  }

  #intervalMs({ objects }: Listing): number {
    const intervals = Math.min(INTERVALS_MAX, Math.max(1, objects / OBJECTS_PER_INTERVAL));
    return this.#options.listEveryMs * intervals;
  }

  #contents(): StoreContents {
    const { index, segmentBytes, backups } = this.location;
    return {
      index,
      segmentBytes,
      backups: baseBackupsOf(backups),
      described: baseBackupsOf(this.location.described),
      openBytes: (run) => this.#open.bytesOf(run),
    };
  }

  /**
   * Returns the restorable WAL range, which is cached because every heartbeat needs it. Null while
   * the cluster's timeline is unknown.
   */
  #coverage(): Coverage | null {
    if (this.#timeline === null) return null;
    const { index, listing } = this.location;
    const histories = this.#archive.histories();
    const inputs = [listing, index.revision, this.#timeline, histories];
    if (this.#cached?.inputs.every((input, at) => input === inputs[at]) !== true) {
      this.#cached = { inputs, coverage: coverageOf(this.#contents(), this.#timeline, histories) };
    }
    return this.#cached.coverage;
  }

  #covered(): TimedPosition | null {
    const coverage = this.#coverage();
    return coverage?.obstacle === null ? newestCovered(this.#samples, coverage) : null;
  }

  async #cleanUp(work: TransferRun): Promise<void> {
    await this.#open.measure(work);
    let visited = 0;
    for (const entry of this.location.index.redundant) {
      if (this.#cleanup.isSuspended) return;
      const obsolete = entry.startsWith(OPEN)
        ? replacedOpenRuns(this.#contents(), entry, {
            own: this.#open.own,
            coverage: this.#coverage(),
          })
        : replacedRuns(this.location.index, entry);
      await this.#cleanup.remove(obsolete, work);
      await pace(++visited, work);
    }
    await this.#cleanup.remove(unusedMarkers(this.location.index), work);
  }

  /**
   * Applies retention once after each listing, so that decisions are based on the store's actual
   * contents.
   */
  async #retain(work: TransferRun): Promise<void> {
    const { location } = this;
    const { listing } = location;
    const { guidance } = this.#facts;
    const deletions = this.#expiry;
    if (listing === this.#retained || deletions.isSuspended || guidance.timeline === null) return;
    const archive = await this.#currentArchive();
    const localIds = this.#localIds;
    await applyRetention({
      location,
      deletions,
      archive,
      localIds,
      guidance,
      log: this.#options.log,
      work,
    });
    await deletions.remove(abandonedBackups(this.#contents(), this.#localIds), work);
    this.#retained = listing;
  }

  get #localIds(): readonly string[] {
    return this.#options.backups.ids(this.#archive.systemIdentifier);
  }

  #firstUrgentSegment(): number {
    const stored = baseBackupsOf(this.location.backups);
    const backups = stored.length > 0 ? stored : baseBackupsOf(this.#options.backups.listed);
    const newest = backups
      .filter((backup) => this.#isOnCurrentLineage(backup))
      .toSorted((a, b) => a.stoppedAtMs - b.stoppedAtMs)
      .at(-1);
    return segmentAt(newest?.startLsn ?? '0/0', this.location.segmentBytes);
  }

  #isOnCurrentLineage(backup: BaseBackup): boolean {
    return whyElsewhere(backup, newestLineage(this.#archive.histories())) === null;
  }

  async #currentArchive(): Promise<StoredWal> {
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
    const file = parseWalFile(name);
    if (file === null) return null;
    const isArchived = (await this.#currentArchive()).locate(file) !== null;
    const open = archive.segmentInUse;
    if (!isArchived && open?.name === name) return await readFile(open.path);
    const path = join(spoolDirectory, `${name}.compare`);
    try {
      return (await archive.bring(file, path)) ? await readFile(path) : null;
    } finally {
      await rm(path, { force: true });
    }
  }
}
