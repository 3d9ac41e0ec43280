/** The parts of reports and assignments that concern major upgrades. */
import { type Lsn } from '../postgres/lsn';
import { type Upstream } from '../protocol';
import { type UpgradeTarget } from './task';
import { type WalPosition } from '../replication/timelines';

/** A step that the instance manager runs as part of its task. */
export type MajorUpgradeOrder =
  | ({ readonly step: 'prepare' | 'convert'; readonly id: string } & UpgradeTarget)
  /** Clone the primary, and keep the current data directory next to the clone. */
  | { readonly step: 'replace'; readonly from: Upstream }
  /** Discard the current data directory, and reinstate the kept one. */
  | { readonly step: 'revert'; readonly systemIdentifier: string };

/** Work that runs in the background. All values are system identifiers. */
export interface UpgradeFollowUp {
  /** Update the extensions and statistics of this system. */
  readonly finish?: string;
  /** Delete the kept data directory of this system. */
  readonly release?: string;
  /** Delete the local archives of these systems. */
  readonly expired?: readonly string[];
  readonly expiredOffSite?: readonly string[];
}

/** Describes the data directory that a server keeps next to its current one. */
export interface KeptDataReport {
  readonly systemIdentifier: string;
  readonly canRevert: boolean;
  /** Whether the current data directory may have been started. */
  readonly hasRun: boolean;
  /** The end of the kept directory's WAL, if it was kept by a standby that runs 0.4.0 or later. */
  readonly end?: WalPosition;
  /** Set if pg_upgrade created the current data directory. */
  readonly conversion?: { readonly id: string; readonly endLsn: Lsn };
}

export interface UpgradeAttemptReport {
  readonly id: string;
  /** Why the attempt failed; null if it is prepared. */
  readonly problem: string | null;
}

export interface MajorUpgradeReport {
  /** The major version of the programs in use, which is that of the data directory. */
  readonly version: number;
  /** The major versions in the server's image. */
  readonly installed: readonly number[];
  readonly kept?: KeptDataReport;
  readonly attempt?: UpgradeAttemptReport;
  readonly finished?: { readonly systemIdentifier: string; readonly warnings: readonly string[] };
}
