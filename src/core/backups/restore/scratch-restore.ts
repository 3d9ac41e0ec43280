/**
 * A scratch restore creates a temporary copy of the cluster's data from a backup, without affecting
 * the cluster. There are two kinds. A restore drill verifies that the data is recoverable and
 * discards the copy immediately. A preview replays WAL up to a recovery target and keeps the copy
 * for inspection.
 * A cluster runs one scratch restore at a time.
 */
import { formatDuration } from '../../base/quantities';
import {
  type RestoreDurations,
  type ScratchRestoreInstruction,
  type ScratchRestoreOutcome,
  type ScratchRestoreRequest,
  type RestoreTarget,
} from '../../model/types/restore';
import { describeRecoveryTarget } from './target';
import { type TaskRequest } from '../../model/types/task';

export const ZERO_RESTORE_DURATIONS: RestoreDurations = { unpackMs: 0, recoverMs: 0, checkMs: 0 };

export const NOTHING_RESTORED: ScratchRestoreOutcome = {
  backup: null,
  restoredTo: null,
  durations: ZERO_RESTORE_DURATIONS,
  problem: null,
};

/**
 * The recovery target for restore drills. Drills replay all WAL, as a real disaster recovery would.
 */
export const DRILL_RECOVERY_TARGET: RestoreTarget = {
  point: { kind: 'latest' },
  isExclusive: false,
  timeline: 'latest',
  action: 'promote',
};

/** By default, requests a drill from the local archive of any server. */
export const buildScratchRestoreRequest = (
  options: TaskRequest & Partial<ScratchRestoreRequest>,
): ScratchRestoreRequest => ({
  kind: 'drill',
  target: DRILL_RECOVERY_TARGET,
  backup: null,
  server: null,
  isRemote: false,
  upgrade: null,
  isForDump: false,
  ...options,
});

/** How long a preview remains available after it becomes ready. */
export const PREVIEW_LIFETIME_MS = 2 * 3_600_000;

/** Returns a phrase such as `a restore drill` or `a preview of 2026-11-21T17:14:59Z`. */
export function describeScratchRestore({
  kind,
  target,
  isRemote,
}: Pick<ScratchRestoreInstruction, 'kind' | 'target' | 'isRemote'>): string {
  if (kind === 'preview') return `a preview of ${describeRecoveryTarget(target)}`;
  return isRemote ? 'an off-site restore drill' : 'a restore drill';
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
