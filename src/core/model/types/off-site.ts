/** The location of the off-site copy and the damage found in it, as in messages and records. */

/** The off-site destination. Exactly one of `s3`, `sftp`, `azure` and `volume` is set. */
export interface RemoteArchiveSpec {
  readonly s3?: S3Location;
  readonly sftp?: SftpLocation;
  readonly azure?: AzureLocation;
  /** A Docker volume that is backed by off-site storage and exists on every server's node. */
  readonly volume?: string;
  /** The Docker secret that contains the encryption keys and credentials. */
  readonly secret: string;
  /** The upload rate limit. If absent, there is no limit. */
  readonly bytesPerSecondMax?: number;
  /** If absent, the store keeps what the archive volumes keep. */
  readonly retention?: OffSiteRetentionSpec;
}

/** `keep` and `maxAgeMs` retain backups with their WAL. The tiers retain only backups. */
export interface OffSiteRetentionSpec {
  readonly keep: number | null;
  readonly maxAgeMs: number | null;
  readonly daily?: number;
  readonly weekly?: number;
  readonly monthly?: number;
  /**
   * A restore from far back abandons most backups at once. If set, they are kept until the new timeline
   * satisfies the rules by itself, and for at least a day. Set by `mergeOffSiteRetention`.
   */
  readonly keepsAbandoned?: true;
}

export interface SftpLocation {
  readonly host: string;
  readonly port: number;
  readonly user: string;
  readonly path: string;
  readonly hostKey: string;
}

export interface AzureLocation {
  readonly account: string;
  readonly container: string;
  readonly endpoint?: string;
  readonly prefix?: string;
}

export interface S3Location {
  readonly bucket: string;
  /** The S3 endpoint URL. Defaults to the Amazon S3 endpoint for the region. */
  readonly endpoint?: string;
  readonly region: string;
  /** An optional prefix for object names. Without it, names start with the cluster name. */
  readonly prefix?: string;
  /** The S3 addressing style. Defaults to `path`. */
  readonly addressing?: 'path' | 'virtual-host';
}

/** Damaged objects that were found during a download and have no intact copy in the store. */
export interface CorruptionReport {
  /**
   * The IDs of the damaged parts (see `uploadPartId`). The list is truncated because it is stored in the
   * state record.
   */
  readonly parts: readonly string[];
  readonly count: number;
  readonly message: string;
}

/** What a server's last download with damage has found. */
export interface DownloadDamage extends CorruptionReport {
  readonly id: string;
  /** The ID of the backup, if the download was that of a dump. */
  readonly dump?: string;
}

export interface KnownOffSiteDamage {
  /** See `uploadPartId`. */
  readonly parts: readonly string[];
  /** The IDs of the reports that have been recorded, oldest first. */
  readonly reports: readonly string[];
  /** The damaged dumps of earlier systems, whose objects no uploader checks. A load clears an entry. */
  readonly earlierDumps?: readonly string[];
  /** Describes the newest report until the uploader has checked it. */
  readonly unchecked?: string;
}

export interface RestoreDrillFinding {
  readonly id: string;
  /** When the drill ended, in ISO 8601. */
  readonly at: string;
  readonly damage: CorruptionReport | null;
  /**
   * A drill failure that may be unrelated to the damaged objects. Repairing those objects does not
   * clear the failure; only another drill does.
   */
  readonly failure: string | null;
}
