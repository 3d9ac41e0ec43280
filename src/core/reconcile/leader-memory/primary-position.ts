/**
 * Tracks the highest LSN that the primary has reached in the current term. The latest report is not
 * sufficient, because a crashed primary reports only its last checkpoint.
 */
import { type Position, byTimelineThenLsn, positionAt } from '../../postgres/position';
import { type Report } from '../../model/protocol';
import { type ClusterState, type PrimaryPosition } from '../../model/state';
import { mergeConfirmedLsns, readConfirmedLsns } from '../../availability/replication/confirmed';

export function advancePrimaryPosition(
  before: PrimaryPosition | null,
  report: Report,
  state: ClusterState | null,
): PrimaryPosition | null {
  const proven = state === null ? null : provenPosition(report, state);
  if (state === null || proven === null) return before;
  const { timeline, lsn } = proven;
  const known: PrimaryPosition =
    before?.term === state.term ? before : { term: state.term, timeline, lsn };
  const earlier = known.confirmed ?? {};
  const confirmed =
    report.postgres.state === 'primary'
      ? mergeConfirmedLsns(earlier, readConfirmedLsns(report.postgres), known)
      : earlier;
  const advanced =
    byTimelineThenLsn({ timeline, ...known }, proven) >= 0 ? known : { ...known, timeline, lsn };
  return confirmed === earlier ? advanced : { ...advanced, confirmed };
}

/** Derives a lower bound on the current primary's LSN from a server's report. */
function provenPosition(
  { server, currentAssignment, restored, strayLsn, postgres }: Report,
  state: ClusterState,
): Position | null {
  if (currentAssignment?.term !== state.term || restored !== null || strayLsn !== undefined) {
    return null;
  }
  if (postgres.state === 'primary') return server === state.primary ? postgres : null;
  // During a role change, the recorded timeline may still be that of the previous primary.
  if (postgres.state !== 'standby' || state.change !== null) return null;
  const isFollowing =
    postgres.receiver?.status === 'streaming' && postgres.timeline === state.timeline;
  return isFollowing && postgres.receivedLsn !== null
    ? positionAt(postgres, postgres.receivedLsn)
    : null;
}
