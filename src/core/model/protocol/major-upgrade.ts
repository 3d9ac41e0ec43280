/** The parts of reports and assignments that concern major upgrades. */
import { type Lsn } from '../../postgres/lsn';
import { type SystemChange, type UpgradeTarget, type RetiredSystem } from '../types/major-upgrade';
import { type Upstream, type WalPosition } from '../../postgres/replication-types';
import { type BackupSummary } from '../types/backup';

/** A step that the instance manager runs as part of its task. */
export type MajorUpgradeOrder =
  | ({ readonly step: 'prepare' | 'convert'; readonly id: string } & UpgradeTarget)
  /** Link this standby's files as pg_upgrade linked those of `server`, whose WAL ended at `end`. */
  | {
      readonly step: 'link';
      readonly id: string;
      readonly server: string;
      readonly end: WalPosition;
      readonly systemIdentifier: string;
    }
  /** Clone the primary, and keep the current data directory next to the clone. */
  | { readonly step: 'replace'; readonly from: Upstream }
  /** Discard the current data directory, and reinstate the kept one. */
  | { readonly step: 'revert'; readonly systemIdentifier: string };

/** Work that runs in the background. Systems are named by their system identifiers. */
export interface UpgradeFollowUp {
  /** Make an undo copy for the attempt with this ID, and keep its WAL current. */
  readonly undoCopy?: { readonly id: string; readonly isStopNear: boolean };
  /** Delete what an abandoned or undone upgrade has left in `pgdata.undo`. */
  readonly discardsUndoCopy?: true;
  /** Store these changes with the archive. */
  readonly changes?: readonly SystemChange[];
  /** The earliest version from which pgswarm 0.3.0 may have upgraded the data. */
  readonly unrecordedFrom?: number;
  /** Update the extensions and statistics of this system. */
  readonly finish?: string;
  /** Set until `finish` is sent, because REINDEX CONCURRENTLY can deadlock with ANALYZE. */
  readonly defersRebuild?: true;
  /** Delete the kept data directory of this system. */
  readonly release?: string;
  /** Copy the archives of these retired systems from the peers. */
  readonly retained?: readonly string[];
  /** Delete the local archives of these systems. */
  readonly expired?: readonly string[];
  readonly expiredOffSite?: readonly string[];
  /** Their records, with which the server checks the expiry. */
  readonly retired?: readonly RetiredSystem[];
}

/** Describes the data directory that a server keeps next to its current one. */
export interface KeptDataReport {
  readonly systemIdentifier: string;
  readonly canRevert: boolean;
  /** Whether the current data directory may have been started. */
  readonly hasRun: boolean;
  /** The end of the kept directory's WAL, if it is an undo copy or was kept by a standby. */
  readonly end?: WalPosition;
  /** The WAL that an undo must replay. Set if the server has a complete undo copy. */
  readonly undoWalBytes?: number;
  /** Set if pg_upgrade created the current data directory. */
  readonly conversion?: { readonly id: string; readonly endLsn: Lsn };
}

export interface UpgradeAttemptReport {
  readonly id: string;
  /** Why the attempt failed; null if it is prepared. */
  readonly problem: string | null;
}

/** A backup of a system that an upgrade or undo has replaced. */
export interface EarlierBackup extends Pick<
  BackupSummary,
  'id' | 'method' | 'bytes' | 'stoppedAt' | 'omittedUnlogged'
> {
  readonly systemIdentifier: string;
  readonly postgresVersion: string;
}

export interface MajorUpgradeReport {
  /** The major version of the programs in use, which is that of the data directory. */
  readonly version: number;
  /** The major versions in the server's image. */
  readonly installed: readonly number[];
  /** Read only by 0.5.0 operators, which otherwise make no undo copies. */
  readonly canLink?: true;
  readonly hasUndoCopy?: true;
  /** `progress` is null once the copy is complete or has failed. */
  readonly undoCopy?: UpgradeAttemptReport & { readonly progress: string | null };
  readonly kept?: KeptDataReport;
  readonly attempt?: UpgradeAttemptReport;
  readonly earlierBackups?: readonly EarlierBackup[];
  /** For each retained system, the peers whose backups and WAL are all in this server's archive. */
  readonly copiedArchives?: readonly {
    readonly systemIdentifier: string;
    readonly from: readonly string[];
  }[];
  /** The physical backups since the last upgrade or undo that the report's `backups` omits. */
  readonly unreportedBackups?: number;
  readonly finished?: { readonly systemIdentifier: string; readonly warnings: readonly string[] };
}
