/** The location, free space and health of a server's volumes, as in messages and records. */

export const VOLUME_KINDS = ['data', 'archive'] as const;

export type VolumeKind = (typeof VOLUME_KINDS)[number];

export type StorageLocation =
  /** The mount point of a disk on the server's node. */
  | { readonly path: string }
  | { readonly driver: string; readonly options: Readonly<Record<string, string>> };

/**
 * The storage locations of a server's data and archive. Each defaults to an ordinary Docker volume.
 */
export type ServerStorage = Readonly<Partial<Record<VolumeKind, StorageLocation>>>;

export interface ServerWithStorage {
  readonly name: string;
  readonly storage?: ServerStorage | undefined;
}

export type DiskSpaceLevel = 'ample' | 'tight' | 'short' | 'full';

/** A volume's disk space, as reported by its server. */
export interface VolumeSpace {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  /**
   * Time until the volume is full at its current growth rate; null if usage is not growing or there
   * is no forecast.
   */
  readonly fullInMs: number | null;
  readonly stage: DiskSpaceLevel;
  /** Set only if few inodes are left. Without one, no file can be created. */
  readonly freeInodes?: number;
  /** Set if the file system loses its contents when the node restarts. */
  readonly isInMemory?: true;
}

export interface DiskHealth {
  /** The state of the disk. A slow or full disk is still considered `ok` as long as it responds. */
  readonly state: 'ok' | 'stalled' | 'failing';
  /**
   * How long the disk has been in this state. A stall is measured from the last time that I/O made
   * progress.
   */
  readonly stateAgeMs: number;
  /** The latest I/O error of a failing disk. */
  readonly error?: string;
}
