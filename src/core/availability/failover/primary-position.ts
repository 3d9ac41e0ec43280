/**
 * Derives the primary's last WAL position from the reports and the state record.
 *
 * The position is stored periodically, so that the next operator leader can enforce
 * `failover.maxLag`. The position is stored instead of a list of lagging standbys. This way, a
 * standby becomes eligible as soon as it catches up, without another write to the state record.
 */
import { type Lsn } from '../../postgres/lsn';
import { along, bytesBehind, type Position, positionAt } from '../../postgres/position';
import { type StandbyReport } from '../../model/protocol';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import {
  hasReportGracePeriodElapsed,
  type ClusterView,
  type ServerView,
} from '../../model/situation';
import { mergeConfirmedLsns } from '../replication/confirmed';
import { type ConfirmedLsns } from '../../postgres/replication-types';
import { type PrimaryPosition } from '../../model/state';
import { findPendingPromotion } from './pending-promotion';

/**
 * The minimum interval between updates of the stored WAL position. The maximum data loss stated in
 * the manual depends on this value.
 */
const POSITION_WRITE_INTERVAL_MS = 30_000;

/** Returns the highest primary LSN that this operator leader has observed in the current term. */
export function observedPrimaryLsn({ situation, state }: ClusterView): Lsn | null {
  const position = situation.observation.primaryPosition;
  return position?.term === state.term ? position.lsn : null;
}

/** The primary's LSN in the state record, if it was stored in the current term. */
const storedPrimaryLsn = ({ state: { primaryPosition, term } }: ClusterView): Lsn | null =>
  primaryPosition?.term === term ? primaryPosition.lsn : null;

/** Returns the highest LSNs that the standbys are known to have confirmed in this term. */
export function getConfirmedLsns({ situation, state }: ClusterView): ConfirmedLsns {
  const [stored, observed] = [state.primaryPosition, situation.observation.primaryPosition].map(
    (position) => (position?.term === state.term ? position.confirmed : undefined),
  );
  return mergeConfirmedLsns(stored ?? {}, observed ?? {}, state);
}

/**
 * Returns the position to store now, or null. An idle cluster stores nothing, nor does an
 * asynchronous one while all standbys keep up.
 */
export function findPrimaryPositionToStore(
  view: ClusterView,
): Omit<PrimaryPosition, 'term'> | null {
  const { state } = view;
  const lsn = observedPrimaryLsn(view);
  if (lsn === null || usesSharedStorage(view) || !hasIntervalElapsed(view)) return null;
  const stored = state.primaryPosition?.term === state.term ? state.primaryPosition : undefined;
  if (state.sync.guaranteed !== null) {
    const confirmed = getConfirmedLsns(view);
    const isNew = Object.keys(confirmed).length > 0 && confirmed !== stored?.confirmed;
    return isNew && state.change === null ? { lsn, confirmed } : null;
  }
  const isNew = stored === undefined || along(stored).compare(lsn, stored.lsn) > 0;
  return isNew && view.servers.some((server) => mayExceedMaxLag(server, lsn, view))
    ? { lsn }
    : null;
}

function hasIntervalElapsed({ state, situation }: ClusterView): boolean {
  const stored = state.primaryPosition;
  if (stored?.term !== state.term) return true;
  // A negative age means that the clock was set back, or that another manager's clock is ahead.
  const ageMs = Date.parse(situation.now) - Date.parse(stored.at);
  return ageMs < 0 || ageMs >= POSITION_WRITE_INTERVAL_MS;
}

function mayExceedMaxLag(server: ServerView, lsn: Lsn, view: ClusterView): boolean {
  const { state, spec } = view;
  if (server.name === state.primary || state.volumes[server.name] === undefined) return false;
  if (hasDelayedReplay(server.spec)) return false;
  const lag = measureLag(server, lsn, view);
  return lag === Infinity ? hasReportGracePeriodElapsed(view) : lag > spec.failover.lagBytesMax;
}

/** The lag is infinite if the standby has no known position on the primary's timeline. */
function measureLag(server: ServerView, lsn: Lsn, view: ClusterView): number {
  const primary = view.primary?.asPrimary;
  const end = primary ?? { timeline: view.state.timeline ?? 0, lsn };
  // Prefer the standby LSN that the primary reports, because it is sampled at the same time as the
  // primary's own LSN.
  const flushedLsn = primary?.standbys.find((each) => each.server === server.name)?.flushedLsn;
  const lags = [
    flushedLsn == null ? null : positionAt(end, flushedLsn),
    lastReportedPosition(server),
  ].map((position) => bytesBehind(position, end, { diverged: Infinity, unknown: Infinity }));
  return Math.min(...lags);
}

function lastReportedPosition({ lastReport }: ServerView): Position | null {
  const postgres = lastReport?.postgres;
  if (postgres?.state === 'standby') {
    return positionAt(
      postgres,
      along(postgres).furthest(postgres.replayedLsn, postgres.receivedLsn),
    );
  }
  const control = postgres?.state === 'stopped' ? postgres.control : null;
  return control === null ? null : positionAt(control, control.endLsn);
}

/**
 * Returns the highest LSN that the primary is known to have written. It is derived from the
 * primary's reports in this term, the standbys' reports and the state record.
 */
export function lastKnownPrimaryLsn(view: ClusterView): Lsn | null {
  const { state, primary } = view;
  const last = primary?.lastReport;
  // Ignore reports sent during an in-place restore, because the LSN of the restored data directory
  // is unrelated to that of the original.
  const isOwn = last?.currentAssignment?.term === state.term && last.restored === null;
  const reportedLsn = isOwn ? reportedEndLsn(last.postgres) : null;

  const { change } = state;
  // Once a failover has chosen a primary, `knownLsn` is the position of its predecessor.
  const isReplaced = change?.kind === 'failover' && change.phase === 'promoting';
  const recordedLsn = isReplaced ? change.shutdownLsn : change?.knownLsn;
  const lsn = along(state).furthest(
    observedPrimaryLsn(view),
    recordedLsn,
    findPendingPromotion(state) === null ? null : state.promotion?.start.lsn,
    reportedLsn,
    ...listUpstreamLsns(view),
  );
  // If no LSN was observed, do not fall back to the stored LSN, because it can be arbitrarily old.
  return lsn === null ? null : along(state).furthest(lsn, storedPrimaryLsn(view));
}

/** The result of `lastKnownPrimaryLsn` with its timeline. */
export function lastKnownPrimaryPosition(view: ClusterView): Position | null {
  const lsn = lastKnownPrimaryLsn(view);
  return lsn === null ? null : { timeline: latestTimeline(view), lsn };
}

const listStandbyReports = ({ servers, state }: ClusterView): readonly StandbyReport[] =>
  servers.flatMap(({ asStandby }) =>
    asStandby?.systemIdentifier === state.systemIdentifier ? [asStandby] : [],
  );

/** The standbys can know a later timeline than the record if a primary fails right after its promotion. */
const latestTimeline = (view: ClusterView): number =>
  Math.max(view.state.timeline ?? 0, ...listStandbyReports(view).map(({ timeline }) => timeline));

/** A standby on an earlier timeline remembers the position of an earlier primary. */
function listUpstreamLsns(view: ClusterView): readonly (Lsn | null)[] {
  const latest = latestTimeline(view);
  return listStandbyReports(view).map((each) =>
    each.timeline === latest ? each.upstreamLsn : null,
  );
}

function reportedEndLsn(postgres: NonNullable<ServerView['report']>['postgres']): Lsn | null {
  if (postgres.state === 'primary') return postgres.lsn;
  return postgres.state === 'stopped' ? (postgres.control?.endLsn ?? null) : null;
}
