/** The replay lag shown in the status, the metrics and the web UI. */
import { compareLsn, lagBytes } from '../postgres/lsn';
import { type ClusterView, type ServerView } from '../situation';
import { isReceivingWal } from './cascade';

/**
 * Returns the standby's replay lag in bytes. Returns null if the standby may have diverged from the
 * primary, because LSNs from different timeline histories are not comparable. A streaming standby
 * is never treated as diverged, although it can appear to be ahead if its report is more recent
 * than the primary's.
 */
export function replayLagBytes(server: ServerView, view: ClusterView): number | null {
  const { asStandby: standby } = server;
  const primary = view.primary?.asPrimary ?? null;
  if (primary === null || standby === null) return null;
  const mayHaveDiverged =
    standby.systemIdentifier !== primary.systemIdentifier ||
    standby.timeline !== primary.timeline ||
    compareLsn(standby.replayedLsn, primary.lsn) > 0;
  if (mayHaveDiverged && !isReceivingWal(server, view)) return null;
  return lagBytes(primary.lsn, standby.replayedLsn);
}
