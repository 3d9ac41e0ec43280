/**
 * Keeps track of a promotion until its timeline is recorded. If the chosen server fails before then, its
 * successor must have the WAL with which the term began, and must not reuse a timeline ID.
 */
import { type Lsn } from '../../postgres/lsn';
import { positionAt } from '../../postgres/position';
import { type AssignedTask, type PostgresReport } from '../../model/protocol';
import { type WalPosition } from '../../postgres/replication-types';
import { type ClusterView, type ServerView } from '../../model/situation';
import { type ClusterState, type PendingPromotion, type RoleChange } from '../../model/state';
import { coversOnlyThisTerm } from '../replication/sync';
import { hasAmbiguousWal, listManualTimelines } from './manual-timelines';

/** After this long, the old primary prepares to take over again. */
const PROMOTION_OVERDUE_MS = 5_000;

export const findPendingPromotion = ({
  promotion,
  term,
  timeline,
}: ClusterState): PendingPromotion | null =>
  promotion?.term === term && (timeline ?? 0) <= promotion.reservedTimeline ? promotion : null;

/** The start of the term also matters after the promotion, until the synchronous standbys have followed it. */
export function findTermStart(state: ClusterState): PendingPromotion | null {
  const { promotion, term, sync } = state;
  const isUnfollowed = promotion?.term === term && coversOnlyThisTerm(sync);
  return isUnfollowed ? promotion : findPendingPromotion(state);
}

/** The highest timeline ID that the operator's promotions may have used. */
export function findLastUsedTimeline(view: ClusterView, change = view.state.change): number {
  const before = findPendingPromotion(view.state);
  return before === null
    ? (view.state.timeline ?? 0) + (change?.earlierTerms?.length ?? 0)
    : before.reservedTimeline + (isUnpromoted(view) && hasAnsweredRollCall(view) ? 0 : 1);
}

export function buildPendingPromotion(
  view: ClusterView,
  change: RoleChange,
  start: WalPosition,
): PendingPromotion {
  const { state, servers } = view;
  const chosen = servers.find(({ name }) => name === change.to);
  const lastUsed = findLastUsedTimeline(view, change);
  return {
    term: state.term + 1,
    start,
    reservedTimeline: Math.max(
      lastUsed,
      ...listManualTimelines(view),
      start.timeline,
      view.primary?.lastReport?.archive?.window?.timeline ?? 0,
    ),
    fallback: change.cause === 'unusable' ? null : change.from,
    isStopped: chosen?.asStandby === null,
    ...(chosen !== undefined && hasAmbiguousWal(chosen, lastUsed) && { hasAmbiguousWal: true }),
  };
}

export const withAcknowledgedEnd = (
  state: ClusterState,
  acknowledged: WalPosition | undefined,
): ClusterState =>
  state.promotion === null || acknowledged === undefined
    ? state
    : { ...state, promotion: { ...state.promotion, acknowledged } };

/** PostgreSQL removes `standby.signal` before it writes a history file or accepts a write. */
export const isUnpromoted = ({ state, primary }: ClusterView): boolean =>
  findPendingPromotion(state) !== null &&
  primary?.report?.postgres.state === 'stopped' &&
  primary.report.postgres.standbySignal;

export const hasAnsweredRollCall = ({ state: { change }, primary }: ClusterView): boolean =>
  change !== null && primary?.report?.currentAssignment?.rollCall === change.id;

export const isPromotionOverdue = ({ state, nowMs, situation }: ClusterView): boolean =>
  state.change?.phase === 'promoting' &&
  nowMs - (situation.observation.phaseSinceMs ?? nowMs) >= PROMOTION_OVERDUE_MS;

export function buildTimelineFields(
  state: ClusterState,
): Pick<
  Extract<AssignedTask, { kind: 'primary' }>,
  'forkAbove' | 'reservedTimeline' | 'hasAmbiguousWal'
> {
  const pending = findPendingPromotion(state);
  if (pending === null) return {};
  const { start, reservedTimeline, isStopped } = pending;
  return {
    ...(isStopped ? { forkAbove: start.timeline } : {}),
    ...(reservedTimeline > start.timeline ? { reservedTimeline } : {}),
    ...(pending.hasAmbiguousWal && { hasAmbiguousWal: true }),
  };
}

/**
 * Whether a former primary is still where a switchover left it. Only then can it start as a standby without a
 * primary to compare with. The operator and the instance manager must agree on this, or each waits for the other.
 */
export const isShutDownAt = (
  postgres: PostgresReport | undefined,
  endsAt: Lsn | undefined,
): boolean =>
  postgres?.state === 'stopped' &&
  postgres.manualTimeline === undefined &&
  postgres.control?.clusterState === 'shut down' &&
  postgres.control.endLsn === endsAt;

export const isForced = ({ request }: ClusterState, server: string): boolean =>
  request?.to === server && request.acceptsLoss;

/**
 * Whether a stopped server is kept ready to take over. It cannot start as a standby without comparing its
 * WAL with a primary's, so it would otherwise never become a candidate.
 */
export function isStoppedCandidate(
  { name, report }: ServerView,
  { state, primary }: ClusterView,
): boolean {
  if (report?.postgres.state !== 'stopped' || primary?.asPrimary != null) return false;
  const reclone = state.reclones[name];
  if (reclone?.isRequired === true || report.restored !== null) return false;
  if (report.inconsistency !== undefined) return false;
  const { standbySignal } = report.postgres;
  if (isForced(state, name)) return !standbySignal || report.needsUpstream === true;
  return !standbySignal && reclone === undefined && findTermStart(state)?.fallback === name;
}

/** Returns the measured end of such a server's WAL, or null. */
export function findStoppedCandidateEnd(server: ServerView, view: ClusterView): WalPosition | null {
  const { postgres, currentAssignment, walEndLsn } = server.report ?? {};
  if (postgres?.state !== 'stopped' || postgres.control === null || walEndLsn === undefined) {
    return null;
  }
  const isHeld = currentAssignment?.task === 'stop' && currentAssignment.term === view.state.term;
  return isHeld && isStoppedCandidate(server, view)
    ? positionAt(postgres.control, walEndLsn)
    : null;
}
