/**
 * Who may become primary when the present one is gone, and why the others may not. One place for
 * the failover, for `pgswarm why` and for status.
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
  /** It may clear by itself within moments. */
  readonly isPassing: boolean;
}

export interface Judgement {
  /** The best first. */
  readonly fit: readonly Candidate[];
  readonly rejected: readonly Rejection[];
  /** How far the old primary is known to have got; null when nobody has heard of it. */
  readonly knownLsn: Lsn | null;
}

const POSITION_UNKNOWN =
  'it has been started again and still reads its own WAL: nobody knows yet how far it is';

/** Judges every server but the recorded primary, for the case that the primary is gone. */
export function judgeCandidates(view: View): Judgement {
  const knownLsn = knownEnd(view);
  if (isShared(view)) return judgeOnSharedStorage(view, knownLsn);
  const standbys: Candidate[] = [];
  const rejected: Rejection[] = [];
  for (const server of view.servers) {
    if (server.name === view.state.primary) continue;
    const flaw = flawOf(server, view);
    // Whoever accepts a loss need not wait until it is known.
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

/** Whoever sees the data has all of it. Who has it in its own folder needs no copy, and goes first. */
function judgeOnSharedStorage(view: View, knownLsn: Lsn | null): Judgement {
  const fit: Candidate[] = [];
  const rejected: Rejection[] = [];
  // A primary that has not copied the data yet has had no lease, and so needs nobody's promise to go on.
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

/** The most data first, then the most copies of logical slots, then what the user prefers, then the name. */
const byRank =
  (view: View) =>
  (a: Candidate, b: Candidate): number =>
    compareLsn(b.receivedLsn, a.receivedLsn) ||
    subscribersLostWith(view, a.server) - subscribersLostWith(view, b.server) ||
    b.priority - a.priority ||
    a.server.name.localeCompare(b.server.name);

/**
 * The end of the primary's WAL, as far as anybody has heard: from the primary itself in this term,
 * and from the standbys that were connected to it. At least this much was written.
 */
export function knownEnd(view: View): Lsn | null {
  const { state, primary } = view;
  const last = primary?.lastReport;
  // A restored copy says nothing of the data that is set aside.
  const isOwn = last?.obeys?.term === state.term && last.restored === null;
  const said = isOwn ? endSaidBy(last.postgres) : null;
  const heard = view.servers.map(({ asStandby }) => asStandby?.upstreamLsn ?? null);
  return furthestLsn([state.change?.knownLsn ?? null, said, ...heard]);
}

function endSaidBy(postgres: NonNullable<ServerView['report']>['postgres']): Lsn | null {
  if (postgres.state === 'primary') return postgres.lsn;
  return postgres.state === 'stopped' ? (postgres.control?.endLsn ?? null) : null;
}

/** Where the WAL of an old primary ends that was stopped in order, and has said so since. */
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
 * Of a running standby; null while it has not read all of its own WAL. One that is delayed on purpose never
 * has: what counts of it is what it has replayed.
 */
export function receivedBy({ asStandby, spec }: ServerView): Lsn | null {
  if (asStandby === null) return null;
  const { receivedLsn, replayedLsn } = asStandby;
  const isKnown = receivedLsn !== null || isDelayed(spec);
  return isKnown ? furthestLsn([receivedLsn, replayedLsn]) : null;
}

/** Who still takes WAL from the old primary may have more in a moment, and confirms it. */
const isStillFed = ({ asStandby }: ServerView, { change }: ClusterState): boolean =>
  change !== null && change.harmless !== null && asStandby?.receiver?.status === 'streaming';

type Flaw = Omit<Rejection, 'server'>;
const passing = (because: string): Flaw => ({ because, isPassing: true });
const lasting = (because: string): Flaw => ({ because, isPassing: false });

/** What forbids a promotion whatever the server's data is worth; null when nothing does. */
function flawOf(server: ServerView, view: View): Flaw | null {
  return flawOfPlace(server, view) ?? flawOfMoment(server, view) ?? flawOfData(server, view);
}

function flawOfPlace(server: ServerView, view: View): Flaw | null {
  const { name } = server;
  const { fenced } = view.state;
  if (server.report === null) return lasting(silenceOf(server, view));
  if (fenced.includes(name)) return lasting('it is kept stopped by `pgswarm fence`');
  if (server.report.isLeaving) return lasting('its container is being stopped');
  const flaw = isDelayed(server.spec) ? flawOfLate(server, view) : flawOfPeer(name, view);
  if (flaw !== null) return lasting(flaw);
  const because = volumeObstacle(server, view);
  return because === null ? null : lasting(because);
}

/** Whom the primary has never had as a peer it does not ask before it goes on without a leader. */
function flawOfPeer(name: string, view: View): string | null {
  const { contract, request, primary } = view.state;
  if (priorityOf(name, view) === 0) return 'its priority is 0 (failover.priorities)';
  if (contract === null || contract.peers.includes(name)) return null;
  if (request?.to === name && request.primaryIsDead) return null;
  return `${primary ?? 'the primary'} may go on without asking it, since it has not followed it lately; it takes over only with --primary-is-dead`;
}

/**
 * One that is delayed on purpose is promoted when a person asks for it, whatever is lost. It is no
 * peer: an old primary that nobody reaches may go on without its promise, so that the end of the
 * lease proves nothing, and the person must vouch for that, too.
 */
function flawOfLate({ name, spec, asStandby }: ServerView, { state }: View): string | null {
  const late = whyDelayed(spec);
  const { request, contract } = state;
  if (late === null) return null;
  if (request?.to !== name || !request.acceptsLoss) return late;
  if (asStandby?.isWarm === true) {
    return `it accepts no connections (hotStandby: false), and so cannot be promoted: ${wayToTakeOver(spec)}`;
  }
  return contract === null || request.primaryIsDead
    ? null
    : `${late}: it takes over only with --primary-is-dead`;
}

function flawOfMoment(server: ServerView, { state, nowMs }: View): Flaw | null {
  const { report, lastSeenMs } = server;
  if (report === null) return null;
  const rollCall = state.change?.phase === 'electing' ? state.change.id : null;
  // Whoever has answered is free, and stays so: it answers only when no promise runs any more.
  if (rollCall !== null && report.obeys?.rollCall === rollCall) {
    return isStillFed(server, state) ? passing('it still streams from the old primary') : null;
  }
  const promiseLeftMs = (report.promiseLeftMs ?? 0) - (nowMs - (lastSeenMs ?? nowMs));
  if (promiseLeftMs > 0 && state.contract !== null) {
    const seconds = (promiseLeftMs / 1000).toFixed(1);
    return passing(`it has promised the primary to wait, or has just started: ${seconds} s more`);
  }
  return rollCall === null ? null : passing('it has not answered the roll call yet');
}

function flawOfData({ asStandby, report }: ServerView, { state }: View): Flaw | null {
  if (asStandby === null) {
    const doing = report?.busy ?? report?.postgres.state ?? 'unknown';
    const because = `it is not running as a standby (it is ${doing})`;
    // A former primary starts as a standby only when it has compared itself with the present one.
    const isFormer = report?.postgres.state === 'stopped' && !report.postgres.standbySignal;
    return isFormer ? lasting(because) : passing(because);
  }
  if (asStandby.systemIdentifier !== state.systemIdentifier) {
    return lasting(
      `it holds another database cluster (system identifier ${asStandby.systemIdentifier})`,
    );
  }
  if (state.request?.acceptsLoss === true) return null;
  const because = strayFrom(report?.strayLsn) ?? oldTimeline(asStandby.timeline, state.timeline);
  return because === null ? null : lasting(because);
}

/** Its position, which may be the furthest, says nothing then. */
const strayFrom = (strayLsn: Lsn | undefined): string | null =>
  strayLsn === undefined
    ? null
    : `from ${strayLsn} on it has replayed WAL that its primary never wrote`;

const oldTimeline = (own: number, recorded: number | null): string | null =>
  recorded !== null && own >= recorded
    ? null
    : `it is on timeline ${own}, the primary was on ${recorded ?? 'an unknown one'}`;

const BEHIND_SUBSCRIBERS =
  'it did not stream any more, and logical subscribers may have changes that it lacks: they would miss what comes next';

interface Field {
  readonly view: View;
  readonly standbys: readonly Candidate[];
  readonly knownLsn: Lsn | null;
}

/** Why this one's data does not do; null when it does. */
function lossOf(
  { server, receivedLsn }: Candidate,
  { view, standbys, knownLsn }: Field,
): string | null {
  const { sync, request } = view.state;
  if (request?.acceptsLoss === true) {
    return request.to === server.name ? null : `${request.to} has been asked for`;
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
  return `it is ${formatSize(lagBytes(furthest, receivedLsn))} behind the furthest standby, which may hold commits that it lacks`;
}

function lagOf(receivedLsn: Lsn, knownLsn: Lsn | null, bytesMax: number): string | null {
  if (knownLsn === null) return 'it is not known how far the primary had got';
  const behind = lagBytes(knownLsn, receivedLsn);
  if (behind <= bytesMax) return null;
  return `it is ${formatSize(behind)} behind what the primary had written, more than failover.maxLag allows (${formatSize(bytesMax)})`;
}
