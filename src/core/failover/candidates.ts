/**
 * Determines which servers may be promoted if the primary fails, and why the others may not.
 * Failover, `pgswarm why` and the status all use this module.
 */
import { compareLsn, furthestLsn, lagBytes, type Lsn } from '../postgres/lsn';
import { isDelayed, wayToTakeOver, whyDelayed } from '../replication/delayed';
import { formatSize } from '../spec/quantities';
import { volumeObstacle } from '../servers/volume';
import { silenceOf } from '../servers/silence';
import { holderOf, isShared, whyNotReady } from '../shared-storage/shared-storage';
import { type ServerView, type View } from '../situation';
import { type ClusterState } from '../state';
import { mayBeBehindSubscribers, subscribersLostWith } from '../replication/subscribers';
import { failoverQuorum } from '../replication/sync';
import { priorityOf } from './priority';

export interface Candidate {
  readonly server: ServerView;
  readonly receivedLsn: Lsn;
  readonly priority: number;
}

export interface Rejection {
  readonly server: string;
  readonly because: string;
  /** The obstacle is transient and may clear within moments. */
  readonly isPassing: boolean;
}

export interface Judgement {
  /** The eligible candidates, best first. */
  readonly fit: readonly Candidate[];
  readonly rejected: readonly Rejection[];
  /** The highest LSN that the old primary is known to have written; null if none was reported. */
  readonly knownLsn: Lsn | null;
}

const POSITION_UNKNOWN =
  'the standby is replaying local WAL after a restart, so its final LSN is not yet known';

/** Evaluates every server except the recorded primary as a failover candidate. */
export function judgeCandidates(view: View): Judgement {
  const knownLsn = knownEnd(view);
  if (isShared(view)) return judgeOnSharedStorage(view, knownLsn);
  const standbys: Candidate[] = [];
  const rejected: Rejection[] = [];
  for (const server of view.servers) {
    if (server.name === view.state.primary) continue;
    const flaw = flawOf(server, view);
    // If the user accepts data loss, there is no need to wait for the standby's final LSN.
    const isAccepted = view.state.request?.acceptsLoss === true;
    const receivedLsn =
      receivedBy(server) ?? (isAccepted ? (server.asStandby?.replayedLsn ?? null) : null);
    if (flaw === null && receivedLsn !== null) {
      standbys.push({ server, receivedLsn, priority: priorityOf(server.name, view) });
    } else {
      rejected.push({ server: server.name, ...(flaw ?? passing(POSITION_UNKNOWN)) });
    }
  }
  const fit: Candidate[] = [];
  for (const candidate of standbys.toSorted(byRank(view))) {
    const because = lossOf(candidate, { view, standbys, knownLsn });
    if (because === null) fit.push(candidate);
    else rejected.push({ server: candidate.server.name, because, isPassing: false });
  }
  return { fit, rejected, knownLsn };
}

/**
 * On shared storage, any server that can read the data has all of it. The server whose own folder
 * holds the data ranks first, because it needs no copy.
 */
function judgeOnSharedStorage(view: View, knownLsn: Lsn | null): Judgement {
  const fit: Candidate[] = [];
  const rejected: Rejection[] = [];
  // A primary that has not copied the data yet has never held a lease, so its peers cannot have
  // extended one. Candidates therefore need not be its peers.
  const hasData = holderOf(view.state) === view.state.primary;
  const placed = hasData ? view : { ...view, state: { ...view.state, contract: null } };
  for (const server of view.servers) {
    if (server.name === view.state.primary) continue;
    const because = whyNotReady(server, view);
    const flaw =
      flawOfPlace(server, placed) ??
      flawOfMoment(server, view) ??
      (because === null ? null : lasting(because));
    const priority = priorityOf(server.name, view);
    if (flaw === null) fit.push({ server, receivedLsn: knownLsn ?? '0/0', priority });
    else rejected.push({ server: server.name, ...flaw });
  }
  const rankOf = ({ server, priority }: Candidate): number =>
    server.name === holderOf(view.state) ? Infinity : priority;
  return { fit: fit.toSorted((a, b) => rankOf(b) - rankOf(a)), rejected, knownLsn };
}

/** Ranks by highest received LSN, then fewest lost logical slots, then priority, then name. */
const byRank =
  (view: View) =>
  (a: Candidate, b: Candidate): number =>
    compareLsn(b.receivedLsn, a.receivedLsn) ||
    subscribersLostWith(view, a.server) - subscribersLostWith(view, b.server) ||
    b.priority - a.priority ||
    a.server.name.localeCompare(b.server.name);

/**
 * A lower bound on the end of the primary's WAL, from its own reports in this term and from the
 * standbys that were connected to it.
 */
export function knownEnd(view: View): Lsn | null {
  const { state, primary } = view;
  const last = primary?.lastReport;
  // The LSN of a restored copy does not apply to the original data, which was set aside.
  const isOwn = last?.obeys?.term === state.term && last.restored === null;
  const said = isOwn ? endSaidBy(last.postgres) : null;
  const heard = view.servers.map(({ asStandby }) => asStandby?.upstreamLsn ?? null);
  return furthestLsn([state.change?.knownLsn ?? null, said, ...heard]);
}

function endSaidBy(postgres: NonNullable<ServerView['report']>['postgres']): Lsn | null {
  if (postgres.state === 'primary') return postgres.lsn;
  return postgres.state === 'stopped' ? (postgres.control?.endLsn ?? null) : null;
}

/**
 * The old primary's end of WAL, if it reported a clean shutdown in answer to the current roll call;
 * otherwise null.
 */
export function endOfStopped({ state, primary }: View): Lsn | null {
  const report = primary?.report;
  if (report?.postgres.state !== 'stopped' || report.restored !== null) return null;
  if (report.obeys?.rollCall !== state.change?.id) {
    return null;
  }
  const { control } = report.postgres;
  return control?.clusterState === 'shut down' ? control.endLsn : null;
}

/**
 * The highest LSN that a running standby has received; null until it has read all its local WAL. A
 * delayed standby may never reach that point, so its replay LSN is used instead.
 */
export function receivedBy({ asStandby, spec }: ServerView): Lsn | null {
  if (asStandby === null) return null;
  const { receivedLsn, replayedLsn } = asStandby;
  const isKnown = receivedLsn !== null || isDelayed(spec);
  return isKnown ? furthestLsn([receivedLsn, replayedLsn]) : null;
}

/**
 * A standby that still streams from the old primary may receive and acknowledge more WAL, so its
 * LSN is not final.
 */
const isStillFed = ({ asStandby }: ServerView, { change }: ClusterState): boolean =>
  change !== null && change.harmless !== null && asStandby?.receiver?.status === 'streaming';

type Flaw = Omit<Rejection, 'server'>;
const passing = (because: string): Flaw => ({ because, isPassing: true });
const lasting = (because: string): Flaw => ({ because, isPassing: false });

/** Why the server cannot be promoted, regardless of its LSN; null if there is no obstacle. */
function flawOf(server: ServerView, view: View): Flaw | null {
  return flawOfPlace(server, view) ?? flawOfMoment(server, view) ?? flawOfData(server, view);
}

function flawOfPlace(server: ServerView, view: View): Flaw | null {
  const { name } = server;
  const { fenced } = view.state;
  if (server.report === null) return lasting(silenceOf(server, view));
  if (fenced.includes(name)) return lasting('the server is fenced by `pgswarm fence`');
  if (server.report.isLeaving) return lasting("the server's container is shutting down");
  const flaw = isDelayed(server.spec) ? flawOfLate(server, view) : flawOfPeer(name, view);
  if (flaw !== null) return lasting(flaw);
  const because = volumeObstacle(server, view);
  return because === null ? null : lasting(because);
}

/**
 * Without a leading operator, the primary asks only its peers for promises. Promoting any other
 * server could therefore cause split-brain.
 */
function flawOfPeer(name: string, view: View): string | null {
  const { contract, request, primary } = view.state;
  if (priorityOf(name, view) === 0) return "the server's priority is 0 (failover.priorities)";
  if (contract === null || contract.peers.includes(name)) return null;
  if (request?.to === name && request.primaryIsDead) return null;
  return `the standby has not replicated from ${primary ?? 'the primary'} recently, so promoting it could cause split-brain; promotion requires --primary-is-dead`;
}

/**
 * A delayed standby is promoted only if the user requests it and accepts the data loss. Because it
 * is not a peer, an unreachable primary can keep running without its promise. Lease expiry
 * therefore proves nothing, and the user must also confirm that the primary is dead.
 */
function flawOfLate({ name, spec, asStandby }: ServerView, { state }: View): string | null {
  const late = whyDelayed(spec);
  const { request, contract } = state;
  if (late === null) return null;
  if (request?.to !== name || !request.acceptsLoss) return late;
  if (asStandby?.isWarm === true) {
    return `the standby cannot be promoted because it does not accept connections (hotStandby: false); ${wayToTakeOver(spec)}`;
  }
  return contract === null || request.primaryIsDead
    ? null
    : `${late}; promotion requires --primary-is-dead`;
}

function flawOfMoment(server: ServerView, { state, nowMs }: View): Flaw | null {
  const { report, lastSeenMs } = server;
  if (report === null) return null;
  const rollCall = state.change?.phase === 'electing' ? state.change.id : null;
  // A standby answers the roll call only after its promises have expired, and gives no new ones.
  if (rollCall !== null && report.obeys?.rollCall === rollCall) {
    return isStillFed(server, state)
      ? passing('the standby is still streaming from the old primary')
      : null;
  }
  const promiseLeftMs = (report.promiseLeftMs ?? 0) - (nowMs - (lastSeenMs ?? nowMs));
  if (promiseLeftMs > 0 && state.contract !== null) {
    const seconds = (promiseLeftMs / 1000).toFixed(1);
    return passing(
      `the standby cannot be promoted for another ${seconds} s because it recently started or extended the primary's lease`,
    );
  }
  return rollCall === null ? null : passing('the server has not reported its WAL position yet');
}

function flawOfData({ asStandby, report }: ServerView, { state }: View): Flaw | null {
  if (asStandby === null) {
    const doing = report?.busy ?? report?.postgres.state ?? 'unknown';
    const because = `the server is not running as a standby (state: ${doing})`;
    // A former primary cannot start as a standby until it has compared its WAL with the current
    // primary's.
    const isFormer = report?.postgres.state === 'stopped' && !report.postgres.standbySignal;
    return isFormer ? lasting(because) : passing(because);
  }
  if (asStandby.systemIdentifier !== state.systemIdentifier) {
    return lasting(
      `the server contains a different database cluster (system identifier ${asStandby.systemIdentifier})`,
    );
  }
  if (state.request?.acceptsLoss === true) return null;
  const because = strayFrom(report?.strayLsn) ?? oldTimeline(asStandby.timeline, state.timeline);
  return because === null ? null : lasting(because);
}

/**
 * The LSN of a standby that replayed WAL that its primary never wrote is meaningless, even if it is
 * the highest.
 */
const strayFrom = (strayLsn: Lsn | undefined): string | null =>
  strayLsn === undefined
    ? null
    : `the standby replayed WAL that its primary never wrote, starting at ${strayLsn}`;

const oldTimeline = (own: number, recorded: number | null): string | null =>
  recorded !== null && own >= recorded
    ? null
    : `the standby is on timeline ${own}, but the primary's timeline is ${recorded ?? 'unknown'}`;

const BEHIND_SUBSCRIBERS =
  'the standby had stopped streaming, so logical subscribers may be ahead of it and would miss changes after its promotion';

interface Field {
  readonly view: View;
  readonly standbys: readonly Candidate[];
  readonly knownLsn: Lsn | null;
}

/** Why promoting this candidate could lose more data than is allowed; null if it is acceptable. */
function lossOf(
  { server, receivedLsn }: Candidate,
  { view, standbys, knownLsn }: Field,
): string | null {
  const { sync, request } = view.state;
  if (request?.acceptsLoss === true) {
    return request.to === server.name
      ? null
      : `a user requested the promotion of ${request.to} instead`;
  }
  const end = endOfStopped(view);
  if (end !== null && compareLsn(receivedLsn, end) >= 0) return null;
  if (sync.wanted === null && sync.guaranteed === null) {
    return mayBeBehindSubscribers(view, server.name)
      ? BEHIND_SUBSCRIBERS
      : lagOf(receivedLsn, knownLsn, view.spec.failover.lagBytesMax);
  }
  const quorum = failoverQuorum(
    sync.guaranteed,
    standbys.map((other) => other.server.name),
  );
  if (!quorum.isEnough) return quorum.missing;
  const furthest = furthestLsn(standbys.map((other) => other.receivedLsn));
  if (furthest === null || compareLsn(receivedLsn, furthest) >= 0) return null;
  return `the standby is ${formatSize(lagBytes(furthest, receivedLsn))} behind the most advanced standby and may be missing commits`;
}

function lagOf(receivedLsn: Lsn, knownLsn: Lsn | null, bytesMax: number): string | null {
  if (knownLsn === null) return "the primary's last WAL position is unknown";
  const behind = lagBytes(knownLsn, receivedLsn);
  if (behind <= bytesMax) return null;
  return `the standby is ${formatSize(behind)} behind the primary, which exceeds failover.maxLag (${formatSize(bytesMax)})`;
}
