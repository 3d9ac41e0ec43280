/** Checks and cleans up a stopped server's WAL before PostgreSQL replays it. */
import { clearStaleWalPages } from '../../adapters/postgres/wal-pages';
import { createTimeoutSignal } from '../../adapters/timeout';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { hasBackupLabel, readUpstreamConfig } from '../postgres/data-directory';
import { type ActionDependencies } from '../action-context';
import { dataDirectory } from '../volume/volume';
import {
  assertNotAhead,
  readLocalWalState,
  findAndRecordWalMismatch,
  getWalDirectory,
  hasReplayedPastFork,
} from './compare';
import { clearMismatchedWalTail, loadUpstreamContext, type UpstreamContext } from './stray-wal';
import {
  findForkPoint,
  isInTimelineHistory,
  type TimelineHistory,
} from '../../core/postgres/timelines';
import { type Upstream } from '../../core/postgres/replication-types';
import { unlessAborted } from '../../adapters/abort';
import { discardAbandonedWal, discardWalLeftByRewind } from './abandoned-wal';
import { getRejoinState } from './rejoin-method';

/**
 * This timeout is short, because a reachable upstream responds within milliseconds and a standby
 * must be able to start while its upstream is down.
 */
const UPSTREAM_MAX_MS = 2000;

/** Clears old-timeline WAL from segments that were recycled under the new timeline's names. */
export async function clearStaleTimelineWal(
  context: ActionDependencies<'archive' | 'environment' | 'log'>,
): Promise<void> {
  const segments = await clearStaleWalPages(await getWalDirectory(context));
  if (segments.length === 0) return;
  context.log.info('Cleared stale WAL left over from a previous timeline', { segments });
}

/**
 * Clears stale records beyond the end of the WAL that a standby received. Returns false if the
 * standby has already replayed WAL that its upstream lacks, in which case it must not be started. An
 * unreachable upstream blocks the start only if the standby has missed an in-place restore.
 */
export async function clearStaleWalBeforeStandbyStart(
  context: ActionDependencies<
    'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state' | 'walConsistency'
  >,
  upstream: Upstream | null,
  signal: AbortSignal,
): Promise<boolean> {
  const { environment, log, postgres, secrets, state, walConsistency } = context;
  const { report } = postgres;
  context.archive.histories.follow(null);
  if (report.state !== 'stopped' || report.control === null) return true;
  const { systemIdentifier } = report.control;
  const directory = dataDirectory(environment.dataVolume);
  // An assignment without an upstream means that the server is detached or about to be promoted.
  const isAssigned = upstream !== null || state.values.assignment !== null;
  const source = isAssigned ? upstream : await readUpstreamConfig(directory, systemIdentifier);
  if (source === null) return true;
  await discardWalLeftByRewind(context);
  const query = loadUpstreamContext(source, secrets.replication);
  const upstreamContext = await resultOrError(query, createTimeoutSignal(UPSTREAM_MAX_MS, signal));
  signal.throwIfAborted();
  const lineage =
    upstreamContext instanceof Error ? findRecordedLineage(context) : upstreamContext.timelineInfo;
  context.archive.histories.follow(lineage);
  if (lineage !== null) await discardAbandonedWal(context, lineage, signal);
  if (upstreamContext instanceof Error) {
    const task = state.values.assignment?.task;
    // The first assignment has arrived meanwhile, and names the server to compare with.
    if (task?.kind === 'standby' && !isAssigned && task.upstream.host !== source.host) return false;
    if (lineage === null) assertNoMissedRestore(context, report.control.timeline, upstreamContext);
  } else if (await requireRewindIfDiverged(context, upstreamContext)) return false;
  if (source.slot === null) return true;
  if (upstreamContext instanceof Error) {
    const fields = { upstream: source.server, error: errorMessage(upstreamContext) };
    log.info('Could not query the upstream; postponing the WAL consistency check', fields);
    const own = (await hasBackupLabel(directory)) ? null : await readLocalWalState(context);
    await walConsistency.begin(
      own === null ? null : { ...own, wal: await getWalDirectory(context) },
    );
    return true;
  }
  await walConsistency.begin(null);
  return await verifyAgainstUpstream(context, upstreamContext);
}

/**
 * Returns true if the standby contains rows that a restore or failover has discarded. PostgreSQL would
 * serve them until its first attempt to stream. A stopped server makes clients try the next host instead.
 */
async function requireRewindIfDiverged(
  context: ActionDependencies<'environment' | 'postgres' | 'state'>,
  { upstream, timelineInfo }: UpstreamContext,
): Promise<boolean> {
  const { environment, state } = context;
  if (await hasBackupLabel(dataDirectory(environment.dataVolume))) return false;
  const own = await readLocalWalState(context);
  const fork = findForkPoint(own, timelineInfo);
  // A primary on an earlier timeline may have been rolled back, which the operator must decide.
  if (typeof fork === 'string' || timelineInfo.timeline <= own.timeline) return false;
  if (!hasReplayedPastFork(own, fork)) return false;
  const replicationError = `this server has replayed WAL past ${fork.endLsn}, where ${upstream.server} forked from timeline ${fork.timeline}`;
  state.set({ rejoin: { ...getRejoinState(state.values.rejoin, upstream), replicationError } });
  return true;
}

/** A failover can still start such a standby, because it does so without an upstream. */
function assertNoMissedRestore(
  { state }: ActionDependencies<'state'>,
  timeline: number,
  cause: Error,
): void {
  const { task, settings } = state.values.assignment ?? {};
  if (task?.kind !== 'standby' || settings?.delayed !== undefined) return;
  if (timeline >= (task.readsFromTimeline ?? 0)) return;
  const message = `could not check whether this server has rows that a restore discarded, because ${task.upstream.server} is unreachable: ${cause.message}`;
  throw new OperatingError('transient', 'UpstreamUnreachable', message, cause);
}

/** Whether a stopped server is known to have left the history of the primary's timeline. */
export function hasLeftRecordedLineage(
  context: ActionDependencies<'archive' | 'postgres' | 'state'>,
): boolean {
  const { report } = context.postgres;
  const lineage = findRecordedLineage(context);
  if (lineage === null || report.state !== 'stopped' || report.control === null) return false;
  const { timeline, endLsn: lsn } = report.control;
  return !isInTimelineHistory({ timeline, lsn }, lineage);
}

/** Returns the history of the timeline that the operator has recorded, if an archive has it. */
function findRecordedLineage({
  archive,
  state,
}: ActionDependencies<'archive' | 'state'>): TimelineHistory | null {
  const timeline = state.values.assignment?.primaryTimeline;
  return timeline === undefined ? null : archive.findTimelineHistory(timeline);
}

async function verifyAgainstUpstream(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'state'>,
  upstreamContext: UpstreamContext,
): Promise<boolean> {
  const { log } = context;
  const { upstream } = upstreamContext;
  const own = await readLocalWalState(context);
  const strayLsn = await findAndRecordWalMismatch(context, own, upstreamContext);
  if (strayLsn !== null) {
    log.warn('This standby has replayed WAL that its upstream never wrote', {
      upstream: upstream.server,
      strayLsn,
    });
    return false;
  }
  const isFresh = await hasBackupLabel(dataDirectory(context.environment.dataVolume));
  const { timelineInfo } = upstreamContext;
  // Within one segment, such a standby would stream, and would confirm commits that it has not received.
  if (!isFresh && findForkPoint(own, timelineInfo) === 'endless') {
    assertNotAhead(own, timelineInfo, upstream);
  }
  try {
    const replayedLsn = isFresh ? null : own.control.endLsn;
    const wal = await getWalDirectory(context);
    const fromLsn = await clearMismatchedWalTail(replayedLsn, { ...own, wal }, upstreamContext);
    if (fromLsn !== null) log.info('Cleared stale WAL that the upstream never wrote', { fromLsn });
  } catch (error) {
    log.warn('Could not compare the last WAL page with the upstream', {
      error: errorMessage(error),
    });
  }
  return true;
}

/** Returns the result, or an Error on failure or timeout. */
async function resultOrError<T>(answer: Promise<T>, limit: AbortSignal): Promise<T | Error> {
  return await unlessAborted(limit, answer).catch(
    (cause: unknown) =>
      new Error(limit.aborted ? 'the request timed out' : errorMessage(cause), { cause }),
  );
}
