/**
 * The lifecycle of an in-place restore.
 *
 * The recovery target is checked before anything changes. PostgreSQL is then stopped on all
 * servers, and the primary restores a backup and replays WAL up to the target. Only administrators
 * can connect to this restored copy, it is read-only by default, and its timeline is not archived.
 * Every server keeps its previous data. The user can try other targets before accepting or undoing
 * the restore.
 */
import type { Lsn } from '../postgres/lsn';
import type { RestoreTarget } from './target';

/** A request to restore to a recovery target. */
export interface InPlaceRestoreRequest {
  /** The restore ID, which has the form `r<number>` and is never reused. */
  readonly id: string;
  readonly target: RestoreTarget;
  /** The backup ID, or null to choose automatically. */
  readonly backup: string | null;
  readonly by: string;
  /** When the restore was requested, in ISO 8601. */
  readonly at: string;
}

/**
 * The user's decision on a restore. `accept` becomes `accepted` once promotion has started, after
 * which the restore cannot be undone.
 */
export type RestoreDecision = 'accept' | 'accepted' | 'undo';

/** An in-place restore in progress, as stored in the state record. */
export interface RestoreTask {
  /**
   * The server that was the primary when the restore started. The backup is restored to its data
   * volume.
   */
  readonly server: string;
  /** The pending request, whose recovery target is still being validated. */
  readonly wanted: InPlaceRestoreRequest | null;
  /**
   * The request that is being executed or has been executed. Null until the restore starts to
   * replace the data directory.
   */
  readonly current: InPlaceRestoreRequest | null;
  readonly decision: RestoreDecision | null;
  /**
   * When the cluster stopped accepting writes (ISO 8601). Absent if the restore has not stopped the
   * cluster yet, or if an older pgswarm version wrote the record.
   */
  readonly stoppedAt?: string;
}

/** The outcome of the last restore. */
export interface RestoreResult {
  readonly id: string;
  /** When the restore ended, in ISO 8601. */
  readonly at: string;
  readonly outcome: 'refused' | 'accepted' | 'undone';
  /** A message for the user. */
  readonly words: string;
}

/**
 * The result of checking whether a recovery target is reachable. The instance manager runs this
 * check before changing any data.
 */
export interface RestoreFeasibility {
  readonly id: string;
  readonly isPossible: boolean;
  /** Names the chosen backup, or explains why the target is unreachable. */
  readonly words: string;
}

/** The recovery progress of an in-place restore, as reported by the instance manager. */
export interface RestoreProgress {
  readonly id: string;
  /** `ended` means that recovery ran out of WAL before reaching the target. */
  readonly state: 'replaying' | 'reached' | 'ended';
  /** The replay LSN, or null until it is known. */
  readonly lsn: Lsn | null;
  /**
   * The completion time of the last replayed transaction (ISO 8601). Null if no transaction was
   * replayed or the time is unknown.
   */
  readonly lastCommitAt: string | null;
  /** A notice that the user should read before accepting the restore. */
  readonly remark?: string;
  /** Set if the restored data still follows the source of an import. */
  readonly hasImportSubscription?: true;
}

/**
 * Whether PostgreSQL is running, or about to run, on a restored copy. Switchovers and failovers
 * must wait until the restore ends.
 */
export const isRestoring = ({ restore }: { readonly restore: RestoreTask | null }): boolean =>
  restore !== null && restore.current !== null;
