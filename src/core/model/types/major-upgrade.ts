/**
 * A PostgreSQL major upgrade, as stored in the state record. It passes through these phases:
 *
 *     pending → preparing → converting → starting → upgraded → (accepted)
 *        ↑          │           │            └──────────┤
 *        ├──────────┴─────── aborting                undoing
 *        └────────────────────────────────────────── reverting
 *
 * The step to `starting` is the commit point. Before it, the new data directory has never run and
 * can be discarded. After it, only a user can return to the old version.
 */
import { type WalPosition } from '../../postgres/replication-types';

export type MajorUpgradePhase =
  /** Waiting for the image, the rehearsal or a user's confirmation. */
  | 'pending'
  /** The servers make undo copies, and the primary then runs `pg_upgrade --check`. Clients are served. */
  | 'preparing'
  /** The primary stops PostgreSQL and runs pg_upgrade. */
  | 'converting'
  /** The primary returns to the old version after a failed conversion. */
  | 'aborting'
  /** The primary starts the new version, and the standbys link their files. */
  | 'starting'
  /** The new version serves clients. The old data is kept until a user accepts the upgrade. */
  | 'upgraded'
  /** All servers stop, so that the upgrade can be undone. */
  | 'undoing'
  /** A server that kept the old data becomes the primary. */
  | 'reverting';

/**
 * The file transfer mode of pg_upgrade. Linking invalidates the primary's old data directory, so it
 * is used only if a standby or an undo copy keeps the old data.
 */
export type UpgradeMethod = 'link' | 'copy';

export interface UpgradeTarget {
  readonly to: number;
  readonly method: UpgradeMethod;
}

export type UpgradeRehearsal =
  | { readonly problem: string }
  | {
      readonly problem: null;
      readonly downtimeMs: number;
      /** The size of the databases. */
      readonly dataBytes: number;
      readonly warnings: readonly string[];
    };

export interface UpgradeAttempt {
  readonly id: string;
  readonly server: string;
  /** The instance manager that prepares the attempt. A different one must not continue it. */
  readonly bootId: string;
  readonly method: UpgradeMethod;
  readonly startedAt: string;
  /** Set if the update window, and not a user, began the attempt. */
  readonly isScheduled?: true;
  /** The servers that make an undo copy and then link their files. The other standbys are cloned. */
  readonly linked?: readonly string[];
  /** When all undo copies were complete. */
  readonly copiedAt?: string;
  /** When the primary was told to stop. */
  readonly stoppedAt?: string;
}

/** The data from before the upgrade. */
export interface OriginalData {
  readonly systemIdentifier: string;
  /** The servers that kept a copy with every commit. */
  readonly holders: readonly string[];
  readonly hasDumps: boolean;
  /** The end of the old system's WAL. Absent if an operator older than 0.4.0 made the record. */
  readonly end?: WalPosition;
}

export interface UndoRequest {
  readonly id: string;
  readonly by: string;
  readonly primaryIsDead: boolean;
  /** When the operator first saw the request, and told the servers to stop. */
  readonly stoppedAt?: string;
}

export interface MajorUpgradeTask {
  readonly from: number;
  readonly to: number;
  readonly phase: MajorUpgradePhase;
  /** The spec generation for which the rehearsal was requested. */
  readonly generation: number;
  readonly hasRequestedBackup?: true;
  readonly rehearsal?: UpgradeRehearsal;
  readonly confirmedBy?: string;
  /** Why the last attempt ended without success. While set, the update window starts no attempt. */
  readonly failure?: string;
  readonly attempt?: UpgradeAttempt;
  readonly original?: OriginalData;
  /**
   * The time from the order to stop until commits were acknowledged again, after the upgrade or its
   * undo. Absent if a synchronous standby was down.
   */
  readonly downtimeMs?: number;
  /** The failures in updating extensions and statistics. Absent until that work has ended. */
  readonly warnings?: readonly string[];
  readonly undo?: UndoRequest;
}

/** A database system that an accepted or undone upgrade has replaced. */
export interface RetiredSystem {
  readonly systemIdentifier: string;
  readonly at: string;
  readonly hasDumps: boolean;
}

export interface SystemChange {
  /** System identifiers. */
  readonly from: string;
  readonly to: string;
  /** Unix milliseconds, or 0 for a change by version 0.3.0, which did not record the time. */
  readonly atMs: number;
  /** The timeline on which `from` ended, or 0 if it is unknown. */
  readonly timeline: number;
}
