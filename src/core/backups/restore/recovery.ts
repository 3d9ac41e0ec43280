/** Classifies the outcome of a recovery and explains it to the user. */
import { containsSegment, filterSegmentsFrom } from '../archive/inventory';
import { type SegmentInventory } from '../../model/types/archive';
import {
  formatSegmentName,
  parseWalSegmentName,
  segmentNumberBeforeLsn,
  type WalSegment,
} from '../archive/wal-files';
import { filterSegmentsByTimelineHistory } from '../archive/lineage-segments';
import { type Lsn } from '../../postgres/lsn';
import { comparePositions, type Position, positionAt } from '../../postgres/position';
import { findTimelineHistory, type TimelineHistoryFiles } from '../../postgres/timelines';
import { formatAcceptDataLossHint } from './later-wal';
import { describeCorruptWal } from './lost-wal';
import { type RecoveryLog } from './recovery-log';
import { type ExpectedReplayEnd } from './replay-range';
import { describeRecoveryTarget } from './target';
import {
  type RecoveredPosition,
  type RecoveryProblem,
  type RestorePoint,
  type RestoreTarget,
} from '../../model/types/restore';

export interface RecoveryResult {
  /** A server that has exited cannot be queried. */
  readonly end: 'promoted' | 'exited';
  readonly restoredTo: RecoveredPosition;
  /** A summary for the user, on success or failure. */
  readonly message: string;
  /**
   * The problem, or null if the target was reached. There can be a problem even if PostgreSQL
   * started successfully, because recovery to `latest` silently stops at a gap in the WAL.
   */
  readonly problem: RecoveryProblem | null;
}

/** The data collected after recovery has finished, which is used to determine the outcome. */
export interface RecoveryObservation {
  readonly end: RecoveryResult['end'];
  readonly log: RecoveryLog;
  readonly target: RestoreTarget;
  /**
   * The replay position reported by the server. Its fields are null if the server was never
   * queried.
   */
  readonly replayed: RecoveredPosition;
  readonly expected: ExpectedReplayEnd & { readonly maxLsn: Lsn };
  readonly segmentBytes: number;
  readonly histories?: TimelineHistoryFiles;
  /** Archived segments that were not supplied to recovery because they failed verification. */
  readonly damaged?: SegmentInventory;
}

/** An observation, and the position that it shows. */
interface Recovery extends RecoveryObservation {
  readonly restoredTo: RecoveredPosition;
}

/**
 * Gives the verdict on every kind of restore. The position decides, because PostgreSQL treats the first
 * unreadable record as the end of the WAL and reports success. The log only explains a failure.
 */
export function evaluateRecovery(observation: RecoveryObservation): RecoveryResult {
  const { end, log, replayed, target } = observation;
  // The log names only the start of a record, which may be the first one that was not replayed.
  const lsn = end === 'promoted' ? replayed.lsn : (log.redoDoneLsn ?? log.progressLsn);
  const restoredTo = { ...replayed, lsn, at: log.lastTransactionAt ?? replayed.at };
  const recovery = { ...observation, restoredTo };
  const problem =
    end === 'exited'
      ? failureOf(recovery)
      : (detectPrematureEnd(recovery) ?? detectOvershoot(recovery));
  const done = `restored to ${describeRecoveryTarget(target)}${describePosition(restoredTo)}`;
  return { end, restoredTo, message: problem?.message ?? done, problem };
}

// ── failures ─────────────────────────────────────────────────────────────────────────────────

interface KnownFailure {
  readonly pattern: RegExp;
  readonly problem: (recovery: Recovery) => RecoveryProblem;
}

export const TARGET_NOT_REACHED = /recovery ended before configured recovery target was reached/;

const FAILURES: readonly KnownFailure[] = [
  {
    pattern: TARGET_NOT_REACHED,
    problem: (recovery) => detectPrematureEnd(recovery) ?? notReached(recovery),
  },
  {
    pattern: /requested recovery stop point is before consistent recovery point/,
    problem: ({ target }) => tooEarly(target),
  },
  {
    pattern: /WAL ends before (end of online backup|consistent recovery point)/,
    problem: (recovery) =>
      damagedWalProblem(recovery) ?? missingWalProblem(recovery, 'WAL written during the backup'),
  },
  {
    pattern:
      /could not locate (a valid|required|the) ?checkpoint record|could not find redo location/,
    problem: (recovery) =>
      damagedWalProblem(recovery) ?? missingWalProblem(recovery, 'WAL at the start of the backup'),
  },
  {
    pattern: /could not restore file "([^"]+)" from archive/,
    problem: ({ log }) => ({
      reason: 'ArchiveUnavailable',
      message:
        `recovery was aborted because the archive was unavailable: ${log.failure ?? ''}` +
        `${log.restoreCommandOutput === null ? '' : `; ${log.restoreCommandOutput}`}. No data was lost; retry the restore`,
    }),
  },
  {
    pattern: /archive file "[^"]*" has wrong size/,
    problem: (recovery) => damagedWalProblem(recovery) ?? genericFailure(recovery),
  },
  {
    pattern:
      /recovery target timeline \d+ does not exist|requested timeline \d+ (is not a child|does not contain)/,
    problem: ({ log }) => ({
      reason: 'TimelineUnreachable',
      message:
        `could not reach the target timeline from this backup: ${log.failure ?? ''}. ` +
        'Use a backup from before the timelines diverged, or choose a different timeline',
    }),
  },
];

function failureOf(recovery: Recovery): RecoveryProblem {
  const failureText = recovery.log.failure ?? '';
  const known = FAILURES.find(({ pattern }) => pattern.test(failureText));
  return known?.problem(recovery) ?? genericFailure(recovery);
}

const genericFailure = ({ log }: RecoveryObservation): RecoveryProblem => ({
  reason: 'RecoveryFailed',
  message: `recovery failed: ${log.failure ?? 'PostgreSQL exited without an error message'}`,
});

// The server was given only the WAL of the expected timeline's history.
const bytesBeyond = (expected: Position, lsn: Lsn | null): number =>
  comparePositions(lsn === null ? null : positionAt(expected, lsn), expected, {
    diverged: -Infinity,
    unknown: -Infinity,
  });

function detectPrematureEnd(recovery: Recovery): RecoveryProblem | null {
  const { log, target, expected, segmentBytes, end } = recovery;
  const { lsn } = recovery.restoredTo;
  if (bytesBeyond(expected, lsn) >= 0) return null;
  const lacksSegment =
    lsn !== null &&
    segmentNumberBeforeLsn(lsn, segmentBytes) < segmentNumberBeforeLsn(expected.lsn, segmentBytes);
  const problem =
    damagedWalProblem(recovery) ??
    (lacksSegment && log.stop === null && log.lastRestored !== null
      ? missingWalProblem(recovery)
      : null) ??
    // A server that has exited reports only the start of its last record.
    (end === 'exited' && !lacksSegment ? null : endedEarly(recovery));
  if (problem === null || lsn === null) return problem;
  const hint = formatAcceptDataLossHint(
    { lsn: log.redoDoneLsn ?? lsn, timeline: target.timeline },
    log.redoDoneLsn === null,
  );
  return { ...problem, message: `${problem.message}. ${hint}` };
}

function endedEarly(recovery: Recovery): RecoveryProblem {
  const { expected, damaged = [], segmentBytes } = recovery;
  const { lsn } = recovery.restoredTo;
  const later = filterSegmentsFrom(
    damaged,
    segmentNumberBeforeLsn(lsn ?? expected.lsn, segmentBytes),
  );
  return {
    reason: later.length > 0 ? 'WalDamaged' : 'RestoreIncomplete',
    message: `could not replay all WAL: replay ended at ${lsn ?? 'an unknown position'}, but should have reached ${expected.lsn}${describeCorruptWal(later, segmentBytes)}`,
  };
}

function detectOvershoot({ expected, restoredTo: { lsn } }: Recovery): RecoveryProblem | null {
  if (lsn === null || bytesBeyond(positionAt(expected, expected.maxLsn), lsn) <= 0) return null;
  const message = `replay continued to ${lsn}, but should have ended at ${expected.maxLsn}. Specify that LSN as an exclusive recovery target`;
  return { reason: 'TargetNotReached', message };
}

function damagedWalProblem({ log, restoredTo }: Recovery): RecoveryProblem | null {
  if (log.damage === null) return null;
  const file = log.lastRestored === null ? '' : ` in ${log.lastRestored}`;
  return {
    reason: 'WalDamaged',
    message:
      `could not read WAL${file}: ${log.damage}. Recovery ${describeProgress(restoredTo)}. ` +
      'Choose a recovery target before the damaged record, or replace the file with an intact copy',
  };
}

/**
 * Returns the next segment that recovery needed. It may be on a later timeline than the last
 * segment read.
 */
function nextNeeded(recovery: Recovery): WalSegment | null {
  const { log, target, segmentBytes, histories = {} } = recovery;
  const { lsn } = recovery.restoredTo;
  const last = parseWalSegmentName(log.lastRestored ?? '', segmentBytes);
  const lineage =
    typeof target.timeline === 'number' ? findTimelineHistory(target.timeline, histories) : null;
  if (lineage === null) return last === null ? null : { ...last, number: last.number + 1 };
  const lineageSegments = filterSegmentsByTimelineHistory(lineage, segmentBytes);
  if (last !== null) return firstFrom(lineageSegments, last.number + 1);
  // Recovery read only the WAL included in the backup, which means that the backup's last segment
  // could not be restored from the archive.
  return lsn === null
    ? null
    : firstFrom(lineageSegments, segmentNumberBeforeLsn(lsn, segmentBytes));
}

function firstFrom(lineageSegments: SegmentInventory, number: number): WalSegment | null {
  const [range] = filterSegmentsFrom(lineageSegments, number);
  return range === undefined ? null : { timeline: range.timeline, number: range.from };
}

function missingWalProblem(recovery: Recovery, what = 'WAL before the target'): RecoveryProblem {
  const { segmentBytes, damaged = [], restoredTo } = recovery;
  const next = nextNeeded(recovery);
  const name = next === null ? '' : formatSegmentName(next, segmentBytes);
  if (next !== null && containsSegment(damaged, next)) {
    return {
      reason: 'WalDamaged',
      message:
        `could not replay ${what}: archived file ${name} is damaged. Recovery ${describeProgress(restoredTo)}. ` +
        'Restore from another copy of the archive, or choose an earlier target',
    };
  }
  const file = next === null ? '' : `; the next required file is ${name}`;
  return {
    reason: 'WalMissing',
    message:
      `${what} is missing from the archive${file}. Recovery ${describeProgress(restoredTo)}. ` +
      'Supply the missing file, choose an earlier target, or use a different backup',
  };
}

function notReached({ target, restoredTo }: Recovery): RecoveryProblem {
  return {
    reason: 'TargetNotReached',
    message:
      `the WAL ended before the recovery target (${describeRecoveryTarget(target)}) was reached. ` +
      `Recovery ${describeProgress(restoredTo)}. ${adviceFor(target.point, restoredTo)}`,
  };
}

function adviceFor(point: RestorePoint, { at }: RecoveredPosition): string {
  switch (point.kind) {
    case 'time':
      return `Choose ${at === null ? '' : `a time up to ${at}, or `}the target "latest"`;
    case 'xid':
      return 'The transaction either has not completed, or completed before the backup. In the latter case, use an earlier backup';
    case 'name':
      return 'Check the restore point name. If the restore point is older than the backup, use an earlier backup';
    case 'lsn':
    case 'immediate':
    case 'latest':
      return 'Choose an earlier recovery target, or use "latest"';
  }
}

const tooEarly = (target: RestoreTarget): RecoveryProblem => ({
  reason: 'TargetTooEarly',
  message:
    `the recovery target (${describeRecoveryTarget(target)}) is before the end of the backup, so the data ` +
    'would be inconsistent. Use an earlier backup or a later target',
});

// ── messages ─────────────────────────────────────────────────────────────────────────────────

const describeProgress = ({ lsn, at }: RecoveredPosition): string =>
  lsn === null
    ? 'replayed no WAL'
    : `reached LSN ${lsn}${at === null ? '' : ` (last transaction at ${at})`}`;

const describePosition = ({ lsn, at }: RecoveredPosition): string => {
  const parts = [
    ...(lsn === null ? [] : [`LSN ${lsn}`]),
    ...(at === null ? [] : [`last transaction at ${at}`]),
  ];
  return parts.length === 0 ? '' : ` (${parts.join(', ')})`;
};
