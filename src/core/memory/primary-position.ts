/**
 * Tracks the highest LSN that the primary has reached in the current term. The latest report is not
 * sufficient, because a crashed primary reports only its last checkpoint.
 */
import { type Lsn } from '../postgres/lsn';
import { along } from '../postgres/position';
import { type Report } from '../protocol';
import { type ClusterState, type PrimaryPosition } from '../state';
import { mergeConfirmedLsns, readConfirmedLsns } from '../replication/confirmed';

export function advancePrimaryPosition(
  before: PrimaryPosition | null,
  report: Report,
  state: ClusterState | null,
): PrimaryPosition | null {
  const lsn = state === null ? null : provenLsn(report, state);
  if (state === null || lsn === null) return before;
  const known = before?.term === state.term ? before : { term: state.term, lsn };
  const earlier = known.confirmed ?? {};
  const confirmed =
    report.postgres.state === 'primary'
      ? mergeConfirmedLsns(earlier, readConfirmedLsns(report.postgres), known)
      : earlier;
  const advanced = along(known).compare(known.lsn, lsn) >= 0 ? known : { ...known, lsn };
  return confirmed === earlier ? advanced : { ...advanced, confirmed };
}

/** Derives a lower bound on the current primary's LSN from a server's report. */
function provenLsn(
  { server, obeys, restored, strayLsn, postgres }: Report,
  state: ClusterState,
): Lsn | null {
  if (obeys?.term !== state.term || restored !== null || strayLsn !== undefined) return null;
  if (postgres.state === 'primary') return server === state.primary ? postgres.lsn : null;
  // During a role change, the recorded timeline may still be that of the previous primary.
  if (postgres.state !== 'standby' || state.change !== null) return null;
  const isFollowing =
    postgres.receiver?.status === 'streaming' && postgres.timeline === state.timeline;
  return isFollowing ? postgres.receivedLsn : null;
}
