/**
 * The ledger is the metadata that a server stores on its data volume to detect rollbacks.
 *
 * Terms and LSNs cannot reveal that the primary's own volume was rolled back, because the primary
 * keeps its term and soon writes past its former LSN. The primary therefore increments a counter
 * while it writes WAL, and stores each value (a progress mark) before reporting it. Standbys store
 * the reported value. If a standby has a value that the primary has no record of, the primary's
 * volume was rolled back.
 */
import { type Position, along, byTimelineThenLsn, positionAt } from '../../postgres/position';
import { hasReportGracePeriodElapsed, type ClusterView } from '../../model/situation';
import { containsTerm, latestTerm, getRecordTermHistory } from './lineage';
import {
  type OverrideNotice,
  type ProgressMarker,
  type ReplicatedProgressMarkers,
} from '../../model/types/outdated-state';

const MAX_MARKS = 8;

export function appendProgressMarker(
  written: readonly ProgressMarker[],
  { term, bootId }: Omit<ProgressMarker, 'tick'>,
): readonly ProgressMarker[] {
  const tick = (written.at(-1)?.tick ?? 0) + 1;
  const earlier = written.filter((each) => each.term === term && each.bootId !== bootId);
  return [...earlier, { term, bootId, tick }].slice(-MAX_MARKS);
}

/**
 * Whether the primary has no record of a progress mark that it previously reported, which indicates
 * that its volume was rolled back.
 */
export function isProgressMarkerMissing(
  written: readonly ProgressMarker[],
  mark: ProgressMarker,
): boolean {
  const own = written.find(({ bootId }) => bootId === mark.bootId);
  if (own !== undefined) return mark.tick > own.tick;
  const hasExpired = written.length >= MAX_MARKS && mark.tick < (written[0]?.tick ?? 0);
  return !hasExpired;
}

/** Notices can arrive out of order, and from the primary of an earlier term. */
export function laterOverrideNotice(
  known: OverrideNotice | undefined,
  other: OverrideNotice,
): OverrideNotice {
  if (known === undefined) return other;
  if (known.term !== other.term) return known.term > other.term ? known : other;
  return byTimelineThenLsn(known, other) >= 0 ? known : other;
}

export function selectProgressMarkersToSend(
  view: ClusterView,
  server: string,
): ReplicatedProgressMarkers {
  const { state, primary, servers } = view;
  if (server !== state.primary) {
    const written = primary?.report?.ledger?.written;
    return written === undefined ? {} : { written };
  }
  const witnessed = servers.flatMap(({ lastReport }) => {
    const ledger = lastReport?.ledger;
    const isOfTerm =
      ledger?.witnessed?.term === state.term &&
      containsTerm(getRecordTermHistory(state), latestTerm(ledger.lineage));
    return isOfTerm ? [ledger.witnessed] : [];
  });
  const isIncomplete =
    !hasReportGracePeriodElapsed(view) && servers.some(({ lastReport }) => lastReport === null);
  const reached = listReachedPositions(view);
  return {
    witnessed,
    ...(isIncomplete ? { isIncomplete } : {}),
    ...(reached.length > 0 ? { reached } : {}),
  };
}

/** The standbys may have received more than the primary reported before it crashed. */
function listReachedPositions({ situation, state, servers }: ClusterView): readonly Position[] {
  const { term, timeline, lsn } = situation.observation.primaryPosition ?? {};
  const received = servers.flatMap(({ lastReport }) => {
    if (lastReport?.currentAssignment?.term !== state.term || lastReport.strayLsn !== undefined) {
      return [];
    }
    const { postgres, restored } = lastReport;
    return postgres.state === 'standby' &&
      restored === null &&
      postgres.systemIdentifier === state.systemIdentifier
      ? positionAt(postgres, along(postgres).furthest(postgres.replayedLsn, postgres.receivedLsn))
      : [];
  });
  return term === state.term && timeline !== undefined && lsn !== undefined
    ? [{ timeline, lsn }, ...received]
    : received;
}
