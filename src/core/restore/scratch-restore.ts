/**
 * A scratch restore creates a temporary copy of the cluster's data from a backup, without affecting
 * the cluster. There are two kinds. A restore drill verifies that the data is recoverable and
 * discards the copy immediately. A preview replays WAL up to a recovery target and keeps the copy
 * for inspection.
 *
 * A cluster runs one scratch restore at a time, and the task survives a change of operator leader.
 */
import { type CorruptionReport } from '../remote/damage';
import { formatDuration } from '../spec/quantities';
import { type RecoveryProblem, type RecoveredPosition } from './recovery';
import { describeRecoveryTarget, type RestoreTarget } from './target';
import { type UpgradeRehearsal, type UpgradeTarget } from '../major-upgrade/types';

export type ScratchRestoreKind = 'drill' | 'preview';

/** A request for a drill or preview. The operator chooses the server when the task starts. */
export interface ScratchRestoreRequest {
  readonly kind: ScratchRestoreKind;
  readonly target: RestoreTarget;
  /** The backup ID, or null to choose automatically. */
  readonly backup: string | null;
  /**
   * The server on which to restore. If null, the operator chooses a server, preferably a standby.
   */
  readonly server: string | null;
  /** For drills: restore from the off-site copy, as if all local archives were lost. */
  readonly isRemote?: true;
  /** For drills: also rehearse this major upgrade on the restored copy. */
  readonly upgrade?: UpgradeTarget;
  readonly by: string;
  /** When the request was made, in ISO 8601. */
  readonly at: string;
}

/** Instructs an instance manager to run one drill or preview. */
export interface ScratchRestoreInstruction {
  readonly id: string;
  readonly kind: ScratchRestoreKind;
  readonly target: RestoreTarget;
  readonly backup: string | null;
  /** For drills: a query on the cluster's database that must return true for the restored data. */
  readonly query: string | null;
  /**
   * Whether to restore from the off-site copy. Do not send this flag to older instance managers,
   * which would ignore it and read their local archive.
   */
  readonly isRemote?: true;
  /** For drills: also rehearse this major upgrade on the restored copy. */
  readonly upgrade?: UpgradeTarget;
}

/** A pending or running drill or preview, as stored in the state record. */
export interface ScratchRestoreTask {
  readonly request: ScratchRestoreRequest;
  /** Details of the running task, or null if it has not started. */
  readonly begun: {
    readonly server: string;
    readonly order: ScratchRestoreInstruction;
    /** When the task started, in ISO 8601. */
    readonly at: string;
  } | null;
}

/** An instance manager's progress on a drill or preview. */
export interface ScratchRestoreProgress {
  readonly id: string;
  /**
   * `ready` means that a preview is accepting connections. `given up` means that the server
   * cancelled the task in favor of higher-priority work.
   */
  readonly state: 'running' | 'ready' | 'ended' | 'given up';
  readonly words: string;
  /** The outcome of the restore, or null while recovery is in progress. */
  readonly outcome: ScratchRestoreOutcome | null;
}

export interface ScratchRestoreOutcome {
  /** The ID of the restored backup, or null if the restore failed before one was chosen. */
  readonly backup: string | null;
  readonly restoredTo: RecoveredPosition | null;
  readonly durations: RestoreDurations;
  /** Why the restore failed, or null if it succeeded. */
  readonly problem: RecoveryProblem | null;
  /**
   * Damaged objects found in the off-site store. A drill can still succeed in this case, for
   * example by using an older backup.
   */
  readonly damage?: CorruptionReport;
  /** The result of the requested upgrade rehearsal; absent if the restore failed. */
  readonly upgrade?: UpgradeRehearsal;
}

/** The duration of each phase of a restore. Phases that never started have a duration of 0. */
export interface RestoreDurations {
  readonly unpackMs: number;
  readonly recoverMs: number;
  readonly checkMs: number;
}

export const ZERO_RESTORE_DURATIONS: RestoreDurations = { unpackMs: 0, recoverMs: 0, checkMs: 0 };

/** The outcome of the last drill or preview. */
export interface ScratchRestoreResult extends ScratchRestoreOutcome {
  readonly id: string;
  readonly server: string;
  /** Set if the source was the off-site copy. */
  readonly isRemote?: true;
  /** When the result was recorded, in ISO 8601. */
  readonly at: string;
}

/**
 * The recovery target for restore drills. Drills replay all WAL, as a real disaster recovery would.
 */
export const DRILL_RECOVERY_TARGET: RestoreTarget = {
  point: { kind: 'latest' },
  isExclusive: false,
  timeline: 'latest',
  action: 'promote',
};

/** How long a preview remains available after it becomes ready. */
export const PREVIEW_LIFETIME_MS = 2 * 3_600_000;

/** Returns a phrase such as `a restore drill` or `a preview of 2026-11-21T17:14:59Z`. */
export function describeScratchRestore({
  kind,
  target,
  isRemote,
}: Pick<ScratchRestoreInstruction, 'kind' | 'target' | 'isRemote'>): string {
  if (kind === 'preview') return `a preview of ${describeRecoveryTarget(target)}`;
  return isRemote === true ? 'an off-site restore drill' : 'a restore drill';
}

/**
 * Formats a message fragment with the restore's duration, the backup used and the recovery point
 * reached.
 */
export function formatRestoreOutcome({
  backup,
  restoredTo,
  durations,
}: ScratchRestoreOutcome): string {
  const { unpackMs, recoverMs } = durations;
  const from = backup === null ? '' : ` from backup ${backup}`;
  const lsn = restoredTo?.lsn ?? null;
  const upTo = lsn === null ? '' : `, up to LSN ${lsn}`;
  const at = restoredTo?.at ?? null;
  const last = at === null ? '' : `, last transaction at ${at}`;
  return `in ${secondsText(unpackMs + recoverMs)}${from}${upTo}${last}`;
}

const secondsText = (ms: number): string =>
  formatDuration(Math.max(1, Math.round(ms / 1000)) * 1000);
