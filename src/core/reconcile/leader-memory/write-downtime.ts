/**
 * Measures the write downtime of a role change on the operator leader's clock. The downtime starts
 * when the old primary is told to stop or, in a failover, when that server last reported accepting
 * writes. The downtime ends when the new primary accepts writes and its synchronous standbys are
 * streaming.
 */
import { REPORT_MAX_AGE_MS, type Report } from '../../model/protocol';
import { type ClusterObservation } from '../../model/observation';
import { canAcknowledgeCommits } from '../../availability/replication/sync';
import { type ClusterState } from '../../model/state';

export interface WriteDowntime {
  readonly stoppedAtMs: number | null;
  /**
   * The time from the start of the downtime until the new primary accepted writes; null unless both
   * events were observed.
   */
  readonly measuredMs: number | null;
  /** The time from the start of the downtime until the new primary could acknowledge commits. */
  readonly answeredMs: number | null;
  /** When this term's primary last reported accepting writes; null if it has not yet. */
  readonly acceptedAtMs: number | null;
  /** When the previous primary last reported accepting writes. */
  readonly lostAtMs: number | null;
  readonly term: number | null;
  /**
   * Tracks how long the server has continuously acknowledged its assignment as primary; null if it
   * reports a different assignment.
   */
  readonly primaryTask: {
    readonly bootId: string;
    readonly sinceMs: number;
    readonly lastMs: number;
  } | null;
}

export const NO_WRITE_DOWNTIME: WriteDowntime = {
  stoppedAtMs: null,
  measuredMs: null,
  answeredMs: null,
  acceptedAtMs: null,
  lostAtMs: null,
  term: null,
  primaryTask: null,
};

const UNKNOWN = { measuredMs: null, answeredMs: null };

/**
 * Records the start of the write downtime. Only the first call has an effect, because the stop
 * instruction is repeated in every heartbeat response.
 */
export const recordWriteDowntimeStart = (gap: WriteDowntime, nowMs: number): WriteDowntime =>
  gap.stoppedAtMs === null ? { ...gap, stoppedAtMs: nowMs, ...UNKNOWN } : gap;

interface DowntimeInputs {
  readonly state: ClusterState | null;
  /** The latest reports, including the one being processed. */
  readonly reports: ClusterObservation['reports'];
}

export function updateWriteDowntime(
  before: WriteDowntime,
  report: Report,
  { state, reports }: DowntimeInputs,
  nowMs: number,
): WriteDowntime {
  const gap =
    state === null
      ? before
      : trackPrimaryReport(resetForTerm(before, state.term), report, state, nowMs);
  const open = state === null ? null : openChange(state);
  if (state === null || open === null) return { ...gap, stoppedAtMs: null, ...UNKNOWN };
  const beganAtMs = open.kind === 'failover' ? gap.lostAtMs : gap.stoppedAtMs;
  const postgres = reports[open.to ?? '']?.report.postgres;
  if (!open.isNamed || beganAtMs === null || postgres?.state !== 'primary') return gap;
  const isAnswered = canAcknowledgeCommits(state, reports);
  return {
    ...gap,
    measuredMs: gap.measuredMs ?? nowMs - beganAtMs,
    answeredMs: gap.answeredMs ?? (isAnswered ? nowMs - beganAtMs : null),
  };
}

interface OpenChange {
  readonly kind: string;
  readonly to: string | null;
  /** Whether the state record already names the new primary. */
  readonly isNamed: boolean;
}

/**
 * Returns the role change whose downtime is still being measured. This is the one in progress, or
 * the last completed one if the new primary cannot acknowledge commits yet.
 */
function openChange({ change, lastChange }: ClusterState): OpenChange | null {
  if (change !== null) return { ...change, isNamed: change.phase === 'promoting' };
  return lastChange?.areCommitsWaiting === true ? { ...lastChange, isNamed: true } : null;
}

function resetForTerm(gap: WriteDowntime, term: number): WriteDowntime {
  if (term === gap.term) return gap;
  return {
    ...gap,
    term,
    lostAtMs: gap.acceptedAtMs ?? gap.lostAtMs,
    acceptedAtMs: null,
    primaryTask: null,
  };
}

/**
 * Returns how long the data disk has been stalled. The primary keeps running during a stall but
 * cannot commit.
 */
const stalledMs = (disk: Report['dataDisk']): number =>
  disk?.state === 'stalled' ? disk.stateAgeMs : 0;

function trackPrimaryReport(
  gap: WriteDowntime,
  { server, postgres, currentAssignment, bootId, dataDisk }: Report,
  state: ClusterState,
  nowMs: number,
): WriteDowntime {
  if (server !== state.primary || currentAssignment?.term !== state.term) return gap;
  const before = gap.primaryTask;
  const isSame = before?.bootId === bootId && nowMs - before.lastMs <= REPORT_MAX_AGE_MS;
  const sinceMs = isSame ? before.sinceMs : nowMs;
  return {
    ...gap,
    primaryTask: currentAssignment.task === 'primary' ? { bootId, sinceMs, lastMs: nowMs } : null,
    acceptedAtMs: postgres.state === 'primary' ? nowMs - stalledMs(dataDisk) : gap.acceptedAtMs,
  };
}
