/** Determines which server has the newest data without relying on the state record. */
import { type Lsn } from '../postgres/lsn';
import { along, byTimelineThenLsn } from '../postgres/position';
import { type ServerView } from './situation';

/**
 * The end of a server's WAL, used to choose a primary. Positions are compared by timeline, then by
 * term (if both terms are known), then by LSN.
 */
export interface DataPosition {
  readonly timeline: number;
  readonly lsn: Lsn;
  /**
   * Whether the server was the primary and did not shut down cleanly. If so, its WAL may extend
   * past `lsn`, and no standby on this timeline can be ahead of it.
   */
  readonly isOpen: boolean;
  readonly wasPrimary: boolean;
  /** The term in which a stopped primary last wrote WAL, if known. */
  readonly term?: number | undefined;
}

export function getDataPosition({ report }: ServerView): DataPosition | null {
  const postgres = report?.postgres;
  if (postgres?.state === 'stopped' && postgres.control !== null) {
    const { timeline, endLsn, clusterState } = postgres.control;
    const isOpen = !postgres.standbySignal && !clusterState.startsWith('shut down');
    const wasPrimary = !postgres.standbySignal;
    const term = wasPrimary ? report?.ledger?.written.at(-1)?.term : undefined;
    return { timeline, lsn: report?.walEndLsn ?? endLsn, isOpen, wasPrimary, term };
  }
  if (postgres?.state === 'standby') {
    const { timeline, replayedLsn, receivedLsn } = postgres;
    const lsn = along(postgres).furthest(replayedLsn, receivedLsn);
    return { timeline, lsn, isOpen: false, wasPrimary: false };
  }
  return postgres?.state === 'primary'
    ? { timeline: postgres.timeline, lsn: postgres.lsn, isOpen: false, wasPrimary: true }
    : null;
}

/** Whether a stopped server is still expected to report the end of its WAL. */
export const isWalEndReportPending = ({ report }: ServerView): boolean =>
  report?.ledger !== undefined &&
  report.postgres.state === 'stopped' &&
  report.walEndLsn === undefined &&
  report.problem === null;

export function isPositionAhead(a: DataPosition, b: DataPosition): boolean {
  if (a.timeline !== b.timeline) return a.timeline > b.timeline;
  // Compare terms, because two primaries can choose the same timeline ID if the first one failed
  // right after its promotion.
  if (a.term !== undefined && b.term !== undefined && a.term !== b.term) return a.term > b.term;
  return !b.isOpen && (a.isOpen || byTimelineThenLsn(a, b) > 0);
}

export const describeDataPosition = ({ timeline, lsn, isOpen }: DataPosition): string =>
  `timeline ${timeline}, ${lsn}${isOpen ? ' or later' : ''}`;
