/**
 * The ledger is the metadata that a server stores on its data volume to detect rollbacks.
 *
 * Terms and LSNs cannot reveal that the primary's own volume was rolled back, because the primary
 * keeps its term and soon writes past its former LSN. The primary therefore increments a counter
 * while it writes WAL, and stores each value (a progress mark) before reporting it. Standbys store
 * the reported value. If a standby has a value that the primary has no record of, the primary's
 * volume was rolled back.
 */
import { hasReportGracePeriodElapsed, type ClusterView } from '../situation';
import { containsTerm, latestTerm, getRecordTermHistory, type RecordTermHistory } from './lineage';
import { type ConfirmedLsns } from '../replication/confirmed';

export interface ProgressMarker {
  readonly term: number;
  /**
   * The boot ID of the instance manager that incremented the counter. It changes when a server
   * restarts on a restored volume.
   */
  readonly bootId: string;
  readonly tick: number;
}

export interface VolumeLedger {
  readonly lineage: RecordTermHistory;
  /**
   * The progress marks that this server wrote as primary, oldest first. Only the latest one is kept
   * for each recent boot ID.
   */
  readonly written: readonly ProgressMarker[];
  /** The latest progress mark that this server received from a primary. */
  readonly witnessed?: ProgressMarker;
  /** What the standbys had confirmed when this server last wrote a progress mark as primary. */
  readonly confirmed?: { readonly term: number; readonly lsns: ConfirmedLsns };
}

/**
 * The progress marks that the operator relays between the primary and its standbys in heartbeat
 * responses.
 */
export interface ReplicatedProgressMarkers {
  /** The primary's progress marks, sent to standbys. Absent if the primary is not reporting any. */
  readonly written?: readonly ProgressMarker[];
  /** The progress marks that the standbys have stored in this term, sent to the primary. */
  readonly witnessed?: readonly ProgressMarker[];
  /**
   * Set if `witnessed` may be incomplete, because a new operator leader has not yet heard from
   * every standby.
   */
  readonly isIncomplete?: true;
}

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
  return { witnessed, ...(isIncomplete ? { isIncomplete } : {}) };
}
