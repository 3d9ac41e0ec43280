/**
 * The ledger is the evidence of rollbacks that a server keeps on its data volume.
 *
 * Terms and LSNs cannot reveal that the primary's own volume was rolled back, because the primary
 * keeps its term and soon writes past its former LSN. The primary therefore increments a counter
 * while it writes WAL, and reports each value only after storing it. Standbys store the reported
 * value. A value that the primary does not remember proves that its volume was rolled back.
 */
import { hasReportGracePeriodElapsed, type ClusterView } from '../situation';
import { containsTerm, latestTerm, lineageOfRecord, type RecordLineage } from './lineage';

export interface ProgressMark {
  readonly term: number;
  /** The instance manager process that counted. A restored volume continues under a new ID. */
  readonly bootId: string;
  readonly tick: number;
}

export interface VolumeLedger {
  readonly lineage: RecordLineage;
  /** The last mark of each recent process that ran this server as primary, oldest first. */
  readonly written: readonly ProgressMark[];
  /** The latest mark that this server received from a primary. */
  readonly witnessed?: ProgressMark;
}

/** The marks that the operator relays in a heartbeat response. */
export interface RelayedMarks {
  /** For a standby, the primary's marks. Absent if the primary is not reporting any. */
  readonly written?: readonly ProgressMark[];
  /** For the primary, the marks that its standbys have stored in this term. */
  readonly witnessed?: readonly ProgressMark[];
  /** A new operator leader is still waiting for the first report from a standby. */
  readonly isIncomplete?: true;
}

const MAX_MARKS = 8;

export function appendMark(
  written: readonly ProgressMark[],
  { term, bootId }: Omit<ProgressMark, 'tick'>,
): readonly ProgressMark[] {
  const tick = (written.at(-1)?.tick ?? 0) + 1;
  const earlier = written.filter((each) => each.term === term && each.bootId !== bootId);
  return [...earlier, { term, bootId, tick }].slice(-MAX_MARKS);
}

/** Whether a primary with these marks has forgotten a mark that it once reported. */
export function isMarkForgotten(written: readonly ProgressMark[], mark: ProgressMark): boolean {
  const own = written.find(({ bootId }) => bootId === mark.bootId);
  if (own !== undefined) return mark.tick > own.tick;
  const hasExpired = written.length >= MAX_MARKS && mark.tick < (written[0]?.tick ?? 0);
  return !hasExpired;
}

export function relayMarks(view: ClusterView, server: string): RelayedMarks {
  const { state, primary, servers } = view;
  if (server !== state.primary) {
    const written = primary?.report?.ledger?.written;
    return written === undefined ? {} : { written };
  }
  const witnessed = servers.flatMap(({ lastReport }) => {
    const ledger = lastReport?.ledger;
    const isOfTerm =
      ledger?.witnessed?.term === state.term &&
      containsTerm(lineageOfRecord(state), latestTerm(ledger.lineage));
    return isOfTerm ? [ledger.witnessed] : [];
  });
  const isIncomplete =
    !hasReportGracePeriodElapsed(view) && servers.some(({ lastReport }) => lastReport === null);
  return { witnessed, ...(isIncomplete ? { isIncomplete } : {}) };
}
