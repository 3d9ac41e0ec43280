/** The replay lag shown in the status, the metrics and the web UI. */
import { comparePositions, positionAt } from '../../postgres/position';
import { type ClusterView, type ServerView } from '../../model/situation';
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
  const isFollowing = isReceivingWal(server, view);
  const replayed = positionAt(isFollowing ? primary : standby, standby.replayedLsn);
  const bytes = comparePositions(primary, replayed, { diverged: null, unknown: null });
  if (bytes === null) return null;
  if (isFollowing) return Math.max(0, bytes);
  return bytes < 0 || standby.systemIdentifier !== primary.systemIdentifier ? null : bytes;
}
