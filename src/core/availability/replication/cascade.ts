/**
 * Chooses the upstream of each cascading standby, based on the servers' reports. When an upstream
 * cannot relay WAL, the standby switches to the next server up the chain, without a reclone. To
 * avoid flapping, it switches back only after the upstream has streamed continuously for some time.
 * An upstream that appeared healthy but sent no WAL is retried with exponential backoff. Standbys
 * report their upstream, so a new operator leader preserves the topology.
 *
 * A cascading standby cannot acknowledge commits to the primary. A standby therefore streams
 * directly from the primary for as long as it is listed as a synchronous standby. Cascading is
 * suspended entirely if it would leave too few standbys for synchronous replication.
 */
import { backoffMs } from '../../base/backoff';
import { type Lsn } from '../../postgres/lsn';
import { bytesBehind, positionAt } from '../../postgres/position';
import { RECONNECT_TIMEOUT_MS, type UpstreamConnection } from '../../model/upstream-connections';
import {
  usesSharedStorage,
  findSharedStorageTakeoverBlocker,
} from '../../swarm/storage/shared-storage';
import {
  describeSilence,
  hasReportGracePeriodElapsed,
  isStreaming,
  type ServerView,
  type ClusterView,
} from '../../model/situation';
import { hasDelayedReplay } from '../../model/delayed-standby';
import {
  getUpstreamChain,
  nearestUsableUpstream,
  type UpstreamChoice,
  type ReplicationTree,
} from './tree';
import { describeDiskFault, hasPersistentDiskFault } from '../../swarm/servers/disk-health';
import { findPortHolder } from '../../swarm/servers/placement';
import { pluralize } from '../../base/plural';
import { listSyncSetMembers } from '../../model/sync-sets';

/** How long a standby must stream without interruption before it is used as an upstream. */
export const UPSTREAM_STABILIZATION_MS = 20_000;
/** The initial retry delay for an upstream that sent no WAL. It doubles with each failure. */
const RETRY_MS = 60_000;
const MAX_RETRY_DELAY_MS = 3_600_000;
/**
 * A standby switches away from an upstream whose lag exceeds this value. It switches back once the
 * lag is at most one WAL segment.
 */
const MAX_UPSTREAM_LAG_BYTES = 1024 ** 3;
const CLOSE_BYTES = 16 * 1024 ** 2;

/** The upstream that a standby should use now. */
export function chooseUpstream(view: ClusterView, server: ServerView): UpstreamChoice {
  const wanted = preferredUpstream(view, server);
  const primary = view.state.primary ?? '';
  if (wanted.server === primary || !listSyncSetMembers(view.state).includes(server.name)) {
    return wanted;
  }
  return { server: primary, because: 'the server is still a synchronous standby' };
}

/**
 * The upstream that a standby should use, ignoring whether it is currently a synchronous standby.
 */
export function preferredUpstream(view: ClusterView, server: ServerView): UpstreamChoice {
  const tree = replicationTree(view);
  if (getUpstreamChain(server.name, tree).length === 0) {
    return { server: tree.primary, because: null };
  }
  const direct = directStreamingReason(view, server);
  if (direct !== null) return { server: tree.primary, because: direct };
  const next = nearestUsableUpstream(server.name, tree, (upstream) =>
    upstreamRejectionReason(view, upstream, server),
  );
  const because = next.server === tree.primary ? null : checkDirectStandbyCount(view, server);
  return because === null ? next : { server: tree.primary, because };
}

/**
 * The standby that this server last reported as its upstream; null if it streams from the primary
 * or has no upstream.
 */
export function getReportedUpstream(
  { name, lastReport }: ServerView,
  view: ClusterView,
): string | null {
  const follows = lastReport?.follows;
  return follows !== undefined && getUpstreamChain(name, replicationTree(view)).includes(follows)
    ? follows
    : null;
}

/**
 * Whether the server streams the primary's WAL, directly or through a cascade, or can read the
 * primary's data on shared storage.
 */
export function isReceivingWal(server: ServerView, view: ClusterView): boolean {
  if (usesSharedStorage(view)) return findSharedStorageTakeoverBlocker(server, view) === null;
  if (isStreaming(server, view)) return true;
  const relay = getReportedUpstream(server, view);
  const upstream = view.servers.find(({ name }) => name === relay);
  const stream = upstream?.asStandby?.standbys?.find((row) => row.server === server.name);
  return (
    server.asStandby !== null &&
    upstream !== undefined &&
    stream?.state === 'streaming' &&
    isReceivingWal(upstream, view)
  );
}

/**
 * The standbys that stream from another standby and therefore do not use their slots on the
 * primary.
 */
export const cascadingStandbys = (view: ClusterView): readonly ServerView[] =>
  view.servers.filter(
    (server) =>
      server.name !== view.state.primary &&
      getReportedUpstream(server, view) !== null &&
      chooseUpstream(view, server).server !== view.state.primary,
  );

/** The upstream that a cascading standby is actually using, as shown in the cluster status. */
export interface UpstreamStatus {
  readonly server: string;
  /**
   * Explains why the standby is not using its declared upstream; absent if the declared upstream is
   * in use.
   */
  readonly because?: string;
}

/**
 * Builds the upstream status from the standby's own report. Returns null unless the standby is
 * running and has a declared upstream.
 */
export function buildUpstreamStatus(view: ClusterView, server: ServerView): UpstreamStatus | null {
  const { spec, report, asStandby } = server;
  const { primary } = view.state;
  if (spec.upstream === undefined || asStandby === null || primary === null) return null;
  const followed = report?.follows ?? primary;
  if (followed === spec.upstream) return { server: followed };
  const wanted = chooseUpstream(view, server);
  const because =
    wanted.server === followed
      ? wanted.because
      : `the standby is about to switch its upstream to ${wanted.server}`;
  return {
    server: followed,
    because:
      because ??
      `${spec.upstream} is not currently upstream of this standby in the replication tree`,
  };
}

const replicationTree = ({ spec, state }: ClusterView): ReplicationTree => ({
  primary: state.primary ?? '',
  servers: spec.servers,
});

// ── standbys that must stream from the primary ───────────────────────────────────────────────

/** Why this server must stream directly from the primary; null if it may cascade. */
function directStreamingReason(view: ClusterView, server: ServerView): string | null {
  const { name, spec, asStandby } = server;
  // Until the standby reaches a consistent state, it may need WAL that is available only on the
  // primary.
  if (asStandby === null) return 'the server is not running as a standby yet';
  if (spec.delayed?.replication === 'archive') {
    return 'the standby receives WAL only from the archive';
  }
  const { change, request } = view.state;
  if (name === change?.to || name === request?.to) return 'the standby is about to be promoted';
  return name === view.spec.primary ? 'the server is the declared primary' : null;
}

/**
 * Checks that enough standbys stream directly from the primary. Cascading standbys cannot
 * acknowledge commits or be switchover targets. A standby that is waiting for its port does not
 * count, because releasing the port may require a switchover to another standby.
 */
function checkDirectStandbyCount(view: ClusterView, server: ServerView): string | null {
  const isCurrentUpstream = getReportedUpstream(server, view) !== null;
  const needed = Math.max(1, view.situation.record.spec.replication.synchronous?.number ?? 0);
  const tree = replicationTree(view);
  const direct = view.servers.filter(
    (each) =>
      each.name !== tree.primary &&
      !each.isRemoved &&
      getUpstreamChain(each.name, tree).length === 0 &&
      !hasDelayedReplay(each.spec) &&
      view.spec.failover.priorities[each.name] !== 0 &&
      findPortHolder(each, view) === null &&
      checkUpstreamHealth(view, each.name, isCurrentUpstream) === null,
  );
  if (direct.length >= needed) return null;
  const wanted = pluralize(needed, 'one promotable standby', `${needed} promotable standbys`);
  const who = direct.map(({ name }) => name).join(' and ') || 'none';
  return `at least ${wanted} must stream directly from the primary (other direct standbys: ${who})`;
}

// ── upstream eligibility ─────────────────────────────────────────────────────────────────────

function upstreamRejectionReason(
  view: ClusterView,
  upstream: string,
  server: ServerView,
): string | null {
  const isCurrentUpstream = getReportedUpstream(server, view) === upstream;
  return (
    checkUpstreamHealth(view, upstream, isCurrentUpstream) ??
    checkUpstreamConnection(view, upstream, server)
  );
}

/**
 * Explains why the server cannot be an upstream, or returns null if it can. Brief interruptions are
 * tolerated for an upstream that is already in use (`isCurrentUpstream`).
 */
function checkUpstreamHealth(
  view: ClusterView,
  name: string,
  isCurrentUpstream: boolean,
): string | null {
  const server = view.servers.find((each) => each.name === name);
  if (server === undefined) return `${name} is not in the spec`;
  if (hasDelayedReplay(server.spec)) return `${name} is a delayed standby`;
  if (view.state.fenced.includes(name)) return `${name} was fenced with \`pgswarm fence\``;
  // A new operator leader may not have received every server's report yet.
  if (server.report === null) {
    return isCurrentUpstream && !hasReportGracePeriodElapsed(view) ? null : describeSilence(server);
  }
  if (server.asStandby === null) return `${name} is not running as a standby`;
  if (server.report.strayLsn !== undefined) {
    return `${name} has replayed WAL that diverges from its upstream's WAL`;
  }
  return (
    checkUpstreamDisk(server) ??
    checkUpstreamPosition(view, server, isCurrentUpstream) ??
    checkUpstreamStreaming(view, server, isCurrentUpstream)
  );
}

const checkUpstreamDisk = (server: ServerView): string | null =>
  hasPersistentDiskFault(server) ? describeDiskFault(server) : null;

function checkUpstreamPosition(
  { primary, state }: ClusterView,
  { name, asStandby }: ServerView,
  isCurrentUpstream: boolean,
): string | null {
  const present = primary?.asPrimary;
  if (asStandby === null) return null;
  if (asStandby.timeline < (present?.timeline ?? state.timeline ?? 0)) {
    return `${name} is on an earlier timeline than the primary`;
  }
  if (present == null) return null;
  const received = positionAt(asStandby, asStandby.receivedLsn ?? asStandby.replayedLsn);
  const lag = bytesBehind(received, present, { diverged: null, unknown: null });
  if (lag === null) return `${name} is on a different timeline than the primary`;
  return lag > (isCurrentUpstream ? MAX_UPSTREAM_LAG_BYTES : CLOSE_BYTES)
    ? `${name} is far behind the primary`
    : null;
}

function checkUpstreamStreaming(
  view: ClusterView,
  { name }: ServerView,
  isCurrentUpstream: boolean,
): string | null {
  const feed = view.situation.observation.feeds?.[name];
  const forMs = view.nowMs - (feed?.sinceMs ?? view.nowMs);
  if (isCurrentUpstream) {
    return checkCurrentUpstream(view, name, feed?.isStreaming === false ? forMs : 0);
  }
  return feed?.isStreaming === true && forMs >= UPSTREAM_STABILIZATION_MS
    ? null
    : `${name} must stream for ${UPSTREAM_STABILIZATION_MS / 1000} s without interruption before it can serve as an upstream`;
}

function checkCurrentUpstream(view: ClusterView, name: string, brokenForMs: number): string | null {
  if (isBlockingCommits(name, view)) {
    return `commits are waiting for ${name}, which is not streaming`;
  }
  // Count only the time during which the cluster had a primary. While there is no primary, a
  // different upstream would not deliver WAL either.
  const { primaryTaskSinceMs } = view.situation.observation;
  const primaryAvailableMs = primaryTaskSinceMs === null ? 0 : view.nowMs - primaryTaskSinceMs;
  return Math.min(brokenForMs, primaryAvailableMs) >= RECONNECT_TIMEOUT_MS
    ? `${name} is not streaming from its own upstream`
    : null;
}

/**
 * Whether this standby is blocking commits, which is the case if it is not streaming and too few
 * other synchronous standbys are streaming.
 */
function isBlockingCommits(name: string, { state, primary }: ClusterView): boolean {
  const { wanted } = state.sync;
  const rows = primary?.asPrimary?.standbys ?? null;
  if (wanted === null || rows === null || !wanted.names.includes(name)) return false;
  const streaming = wanted.names.filter((each) =>
    rows.some((row) => row.server === each && row.state === 'streaming'),
  );
  return streaming.length < wanted.number && !streaming.includes(name);
}

/**
 * Checks that this server is receiving WAL from its upstream. The connection can fail even if the
 * upstream is healthy.
 */
function checkUpstreamConnection(
  view: ClusterView,
  upstream: string,
  server: ServerView,
): string | null {
  const feed = view.situation.observation.feeds?.[server.name];
  if (feed === undefined) return null;
  const rejection = `no WAL was received from ${upstream}; the connection will be retried later`;
  if (feed.from === upstream) {
    return !feed.isStreaming && view.nowMs - feed.sinceMs >= RECONNECT_TIMEOUT_MS
      ? rejection
      : null;
  }
  return isInBackoff(feed, upstream, view.nowMs) ? rejection : null;
}

const isInBackoff = ({ failure }: UpstreamConnection, upstream: string, nowMs: number): boolean =>
  failure?.upstream === upstream &&
  nowMs - failure.atMs < backoffMs(failure.times, RETRY_MS, MAX_RETRY_DELAY_MS);

// ── positions ────────────────────────────────────────────────────────────────────────────────

/**
 * Returns the LSNs reported by cascading standbys, which do not appear in the primary's
 * `pg_stat_replication`.
 */
export const cascadingStandbyLsns = (view: ClusterView): Readonly<Record<string, Lsn>> =>
  Object.fromEntries(
    cascadingStandbys(view).flatMap(({ name, report, asStandby }) =>
      asStandby?.receivedLsn == null || report?.strayLsn !== undefined
        ? []
        : [[name, asStandby.receivedLsn] as const],
    ),
  );
