/** The data that the operator and the uploading server exchange about the off-site copy. */
import { type Lsn } from '../../postgres/lsn';
import { type BackupSummary } from '../types/backup';
import { type SystemChange } from '../types/major-upgrade';
import { type EarlierBackup } from './major-upgrade';
import { type SegmentInventory } from '../types/archive';

/** A WAL position that includes every commit acknowledged before the timestamp `at` (ISO 8601). */
export interface WalPositionAtTimestamp {
  readonly timeline: number;
  readonly lsn: Lsn;
  readonly at: string;
}

/**
 * The IDs of the upload parts that were found to be damaged, and an ID that changes with each off-site
 * drill and each new finding.
 */
export interface DrillCorruptionReport {
  readonly id: string;
  readonly parts: readonly string[];
}

/** The context that the operator sends to the uploader in every heartbeat response. */
export interface UploadContext {
  /** Distinguishes this cluster from earlier clusters with the same name. */
  readonly clusterUid: string;
  /** The primary's WAL position, or null if the operator has no recent report from a primary. */
  readonly primary: WalPositionAtTimestamp | null;
  readonly drill?: DrillCorruptionReport | undefined;
  /** Set if the cluster was restored from this location in order to continue it. */
  readonly succession?: { readonly lostAt?: string | undefined };
}

/** The reason why the cluster's latest state cannot be restored from the off-site store alone. */
export interface RestoreBlocker {
  readonly reason:
    | 'NoBackup'
    | 'HistoryMissing'
    | 'HistoryConflict'
    | 'WalMissing'
    | 'NotVerified'
    | 'RemoteDamaged'
    | 'RemoteKeyMissing';
  readonly message: string;
}

/**
 * The state of the off-site store as of its last listing, adjusted for subsequent uploads and
 * deletions.
 */
export interface OffSiteStoreReport {
  /** Time since the last complete listing started. */
  readonly listingAgeMs: number;
  /**
   * The age at which the listing is considered stale. The limit depends on the size of the store.
   */
  readonly listingMaxAgeMs: number;
  readonly restorableUntil: string | null;
  /** The age of `restorableUntil`, measured without a wall clock. */
  readonly restorableAgeMs?: number;
  readonly obstacle: RestoreBlocker | null;
  /**
   * The number of files and backups that can be decrypted only with an old key, or null if that is
   * unknown or the secret contains a single key.
   */
  readonly oldKeyItems: number | null;
  /** Read only by 0.5.0 operators, which otherwise distrust `oldKeyItems` after a major upgrade. */
  readonly countsAllSystems?: true;
  /** Prefixes of the IDs of the secret's encryption keys, starting with the current key. */
  readonly keyTags?: readonly string[];
  readonly warnings: readonly string[];
  /** Describes damage to an older recovery point that the store retains and no server can replace. */
  readonly loss?: string;
  /** The ID of the last off-site restore drill whose results the uploader has checked. */
  readonly checkedDrill?: string | undefined;
  /** The damaged objects that have no intact replacement (see `uploadPartId`), sorted. */
  readonly damagedParts?: readonly string[];
  /** The backups that `loss` concerns, if their metadata is readable. */
  readonly lostBackups?: readonly BackupSummary[];
  /** Present if the store records major upgrades or undos that led to this system. */
  readonly earlier?: EarlierCopies;
  readonly catalogue?: OffSiteCatalogue;
}

export interface EarlierCopies {
  readonly changes: readonly SystemChange[];
  /** The newest backups of the replaced systems. */
  readonly backups: readonly EarlierBackup[];
  readonly systemsWithDumps: readonly string[];
}

/** The complete and readable contents of the store. Long lists omit their oldest entries. */
export interface OffSiteCatalogue {
  readonly backups: readonly BackupSummary[];
  /** The IDs of many more backups, if the store has its own retention policy. */
  readonly ids?: readonly string[];
  readonly inventory: SegmentInventory;
  /** The backups that the tiers keep, and their ancestors. */
  readonly tierBackups?: readonly DatedBackup[] | undefined;
}

export type DatedBackup = Pick<
  BackupSummary,
  'id' | 'method' | 'parent' | 'startedAt' | 'stoppedAt'
>;

/** What a server must know about the store before it deletes a backup. */
export interface StoredOffSite extends Pick<OffSiteCatalogue, 'inventory' | 'tierBackups'> {
  readonly ids: readonly string[];
}
