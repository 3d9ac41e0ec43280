/** Which standbys are eligible for the synchronous set. */
import { priorityOf } from '../failover/priority';
import { isDelayed } from './delayed';
import { lagBytes } from '../postgres/lsn';
import { type PrimaryReport } from '../protocol';
import { type ServerView, type View } from '../situation';
import { type SyncState } from '../state';
import { firstSet, syncOfTerm, type SyncCandidate } from './sync';

/** A standby joins when it is behind by less than this: what is left takes well under a second. */
export const JOIN_LAG_BYTES_MAX = 16 * 1024 * 1024;
/** After a change of primary the standbys are given this long to connect to the new one. */
export const RECONNECT_MS = 3_000;

/** What the term of `primary` begins with; the old primary of a switchover comes right back. */
export function syncOfNewPrimary(view: View, primary: string): SyncState {
  const { change } = view.state;
  const returning = change?.kind === 'switchover' ? change.from : null;
  const standbys = countable(view, primary).map((server) => ({
    ...candidateOf(server, view, null),
    isRunning: server.asStandby !== null || server.name === returning,
  }));
  return syncOfTerm(firstSet(view.spec.replication.synchronous, standbys));
}

/**
 * The standbys that a commit may wait for. One that has replayed WAL of its own says that it has commits
 * which it lacks, and is about to be cloned again. Where there is no other and commits must wait, they wait
 * for that one: PostgreSQL takes no set without a name.
 */
export function countable({ servers, spec }: View, primary: string | null): readonly ServerView[] {
  const standbys = servers.filter((each) => each.name !== primary && !isDelayed(each.spec));
  const sound = standbys.filter(({ report }) => report?.strayLsn === undefined);
  const mustWait = spec.replication.synchronous?.durability === 'required';
  return sound.length === 0 && mustWait ? standbys : sound;
}

export function candidateOf(
  server: ServerView,
  view: View,
  primary: PrimaryReport | null,
): SyncCandidate {
  const { name } = server;
  const row = primary?.standbys.find((standby) => standby.server === name) ?? null;
  const isStreaming = row?.state === 'streaming';
  return {
    name,
    priority: priorityOf(name, view),
    isStreaming: isStreaming || (isInWanted(name, view) && isReconnecting(view)),
    isClose:
      primary !== null &&
      row?.flushedLsn != null &&
      lagBytes(primary.lsn, row.flushedLsn) < JOIN_LAG_BYTES_MAX,
    isRunning: server.asStandby !== null,
  };
}

const isInWanted = (name: string, { state }: View): boolean =>
  state.sync.wanted?.names.includes(name) ?? false;

/** By the wall clock, which may jump: this bounds how long commits wait, and proves nothing. */
export function isReconnecting({ state, situation }: View): boolean {
  if (state.lastChange === null) return false;
  const sinceMs = Date.parse(situation.now) - Date.parse(state.lastChange.at);
  return sinceMs >= 0 && sinceMs < RECONNECT_MS;
}
