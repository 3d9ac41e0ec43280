/** Determines whether the local data directory contains WAL that the upstream lacks. */
import { join } from 'node:path';
import { unlessAborted } from '../../adapters/abort';
import { readControlFields } from '../../adapters/postgres/control-data';
import { summarizeDivergedWal, type WalDumpSource } from '../../adapters/postgres/diverged-wal';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';
import { type WalDirectory } from '../../adapters/postgres/wal-pages';
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import {
  timelineRangesAfterFork,
  findForkPoint,
  timelineHistoryFileName,
  parseTimelineHistory,
  type ForkPoint,
  type TimelineHistory,
} from '../../core/postgres/timelines';
import {
  upstreamHasSegment,
  inspectUpstream,
  type UpstreamTimelineInfo,
} from '../../adapters/postgres/upstream-check';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { hasReached, positionAt } from '../../core/postgres/position';
import { type ControlData } from '../../core/model/protocol';
import { type Upstream } from '../../core/postgres/replication-types';
import { readManualPromotion } from '../manual-runs/manual-timeline';
import { isWalEmptied } from '../archive/remaining-wal';
import { type InstanceAction } from '../next-action/action';
import { type ActionDependencies } from '../action-context';
import { hasBackupLabel } from '../postgres/data-directory';
import { dataDirectory, recordWalMismatchLsn, readVolumeMarkers } from '../volume/volume';
import { findLostWal, isCrashedPrimary } from './lost-wal';
import { applyComparisonResult, getRejoinState, type UpstreamComparison } from './rejoin-method';
import {
  findWalMismatchBeforeLsn,
  isWalConfirmedBeforeLsn,
  type UpstreamContext,
} from './stray-wal';
import { recordLosslessRejoin } from './lossless';
import { type ManualPromotion } from '../../adapters/stored/manual-runs';

/** The WAL of the stopped local server. */
export interface LocalWalState extends TimelineHistory, Pick<WalDumpSource, 'walDirectory'> {
  readonly control: ControlData;
  /** Set for a crashed primary whose `pg_wal` is incomplete. Its last commits are unknown. */
  readonly hasLostWal?: boolean;
}

const MISSING_SEGMENT = /requested WAL segment ([0-9A-F]{24})/;

/** Runs the WAL divergence check and stores the result, which determines the rejoin method. */
export async function runUpstreamComparison(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state'>,
  { upstream, replicationError }: Extract<InstanceAction, { kind: 'compare' }>,
  signal: AbortSignal,
): Promise<void> {
  const { state } = context;
  const standing = await compareWalWithUpstream(context, upstream, replicationError, signal);
  // The upstream's history is authoritative, and an outdated value would stop the standby again.
  if (standing.kind === 'aligned') state.set({ timelineBeforeGap: 0 });
  const before = getRejoinState(state.values.rejoin, upstream);
  state.set({ rejoin: applyComparisonResult({ ...before, replicationError }, standing) });
}

/**
 * Checks whether the local WAL has diverged from the upstream's. PostgreSQL is stopped first, so
 * that the WAL cannot advance. Throws if the upstream is unreachable or not yet primary.
 */
export async function compareWalWithUpstream(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state'>,
  upstream: Upstream,
  replicationError: string | null,
  signal: AbortSignal,
): Promise<UpstreamComparison> {
  const { postgres, secrets } = context;
  // The wait must be abortable, because an upstream whose address has changed will never respond.
  const queryUpstream = async (): Promise<UpstreamTimelineInfo> =>
    await unlessAborted(signal, queryUpstreamOrExplain(upstream, secrets.replication));
  const before = await queryUpstream();
  const isStopped = postgres.report.state === 'stopped';
  if (!isStopped) await postgres.stop();
  const own = await readLocalWalState(context);
  const timelineInfo = isStopped ? before : await queryUpstream();
  const fork = findForkPoint(own, timelineInfo);
  if (fork === 'unrelated') throw noCommonTimelineError(upstream);
  const upstreamContext = { upstream, password: secrets.replication, timelineInfo };
  await acceptHarmlessRun(context, own, upstreamContext);
  const strayLsn = await findAndRecordWalMismatch(context, own, upstreamContext);
  if (strayLsn !== null) return { kind: 'stray', fromLsn: strayLsn };
  const hasGap =
    fork !== 'endless' &&
    timelineInfo.history.some((each) => each.hasGap === true && each.timeline >= fork.timeline);
  if (fork === 'endless') assertNotAhead(own, timelineInfo, upstream);
  else if (await extendsPastFork(context, own, fork, signal)) {
    // The upstream's own entry also tells whether a restore has caused the fork.
    const entry = timelineInfo.history.find(
      ({ timeline, endLsn }) => timeline === fork.timeline && endLsn === fork.endLsn,
    );
    return { kind: 'diverged', fork: entry ?? fork, ...(hasGap && { hasGap }) };
  } else await recordLosslessRejoin(context);
  if (hasGap) return { kind: 'outrun', segment: null };
  const segment = MISSING_SEGMENT.exec(replicationError ?? '')?.[1];
  if (segment === undefined || (await upstreamHasSegment(upstream, secrets.replication, segment))) {
    return { kind: 'aligned' };
  }
  return { kind: 'outrun', segment };
}

/** Clears the suspicion against a standby that a user has run, if its WAL is the upstream's. */
async function acceptHarmlessRun(
  context: ActionDependencies<'archive' | 'environment' | 'postgres'>,
  own: LocalWalState,
  upstreamContext: UpstreamContext,
): Promise<void> {
  if ((await readManualPromotion(own.walDirectory))?.isUnverified !== true) return;
  const { timelineInfo } = upstreamContext;
  const fork = findForkPoint(own, timelineInfo);
  if (fork === 'unrelated') return;
  const shared = fork === 'endless' ? timelineInfo : positionAt(fork, fork.endLsn);
  const { endLsn } = own.control;
  if (!hasReached(shared, positionAt(own, endLsn), { diverged: false, unknown: false })) return;
  const wal = await getWalDirectory(context);
  if (!(await isWalConfirmedBeforeLsn(endLsn, { ...own, wal }, upstreamContext))) return;
  await context.archive.manualPromotions.expectRole('standby');
  await context.postgres.inspect();
}

/**
 * Finds and persists the LSN at which a stopped standby's replayed WAL starts to differ from the
 * upstream's. Returns null if the WAL matches or cannot be compared.
 */
export async function findAndRecordWalMismatch(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'state'>,
  { control, ...lineage }: LocalWalState,
  upstreamContext: UpstreamContext,
): Promise<Lsn | null> {
  const { log, postgres, state } = context;
  const { dataVolume } = context.environment;
  if (postgres.report.state !== 'stopped') return null;
  // Before 0.5.0, two servers that were promoted at the same LSN could choose the same timeline ID.
  const fork = findForkPoint(lineage, upstreamContext.timelineInfo);
  const isOwnTimelineShared = lineage.history.length > 0 && fork === 'endless';
  const manualLsn = findSharedManualStart(
    { control, ...lineage },
    fork,
    await readManualPromotion(lineage.walDirectory),
  );
  if (!postgres.report.standbySignal && !isOwnTimelineShared && manualLsn === null) return null;
  if (await hasBackupLabel(dataDirectory(dataVolume))) return null;
  try {
    const own = { ...lineage, wal: await getWalDirectory(context) };
    const strayLsn =
      manualLsn ?? (await findWalMismatchBeforeLsn(control.endLsn, own, upstreamContext));
    if (strayLsn === null) return null;
    await recordWalMismatchLsn(dataVolume, strayLsn);
    state.set({ markers: await readVolumeMarkers(dataVolume) });
    return strayLsn;
  } catch (error) {
    log.warn('Could not compare WAL with the upstream', { error: errorMessage(error) });
    return null;
  }
}

/**
 * Returns the start of the WAL that followed a manual promotion, if the upstream's history seems to include
 * that WAL. The upstream has then used the same timeline ID for other WAL.
 */
function findSharedManualStart(
  { timeline, history, control }: LocalWalState,
  fork: ReturnType<typeof findForkPoint>,
  manual: ManualPromotion | null,
): Lsn | null {
  if (manual === null || fork === 'unrelated') return null;
  // The promotion was cut short, and pg_rewind would see nothing to undo.
  if (timeline < manual.timeline) return control.endLsn;
  if (fork !== 'endless' && fork.timeline !== timeline) return null;
  return manual.fromLsn ?? history.at(-1)?.endLsn ?? control.checkpointLsn;
}

/** Reads a stopped server's timeline history and a lower bound for its final LSN. */
export async function readLocalWalState({
  environment,
  postgres,
}: ActionDependencies<'environment' | 'postgres'>): Promise<LocalWalState> {
  const walDirectory = join(dataDirectory(environment.dataVolume), 'pg_wal');
  const { report } = postgres;
  if (report.state !== 'stopped' || report.control === null) {
    const message = "the data directory's control data is unavailable";
    throw new OperatingError('stale', 'ControlDataUnreadable', message);
  }
  const { timeline } = report.control;
  const text =
    (await readTextFileIfExists(join(walDirectory, timelineHistoryFileName(timeline)))) ?? '';
  const hasLostWal = isCrashedPrimary(report) && (await isWalEmptied(walDirectory));
  return {
    timeline,
    history: parseTimelineHistory(text),
    walDirectory,
    control: report.control,
    hasLostWal,
  };
}

/** The WAL directory and its segment size. */
export async function getWalDirectory({
  archive,
  environment,
}: ActionDependencies<'archive' | 'environment'>): Promise<WalDirectory> {
  const directory = dataDirectory(environment.dataVolume);
  const known = archive.database?.segmentBytes;
  const segmentBytes =
    known ?? Number((await readControlFields(directory, environment.binDirectory)).segmentBytes);
  return { path: join(directory, 'pg_wal'), segmentBytes };
}

/** The parameters for reading this server's WAL with pg_waldump. */
export async function createWalDumpSource(
  { environment }: ActionDependencies<'environment'>,
  { walDirectory }: LocalWalState,
  signal: AbortSignal,
): Promise<WalDumpSource> {
  const { binDirectory, dataVolume } = environment;
  const { segmentBytes } = await readControlFields(dataDirectory(dataVolume), binDirectory);
  return { walDirectory, segmentBytes: Number(segmentBytes), binDirectory, signal };
}

/** Whether the control data shows that the data files contain changes from after the fork. */
export const hasReplayedPastFork = (own: LocalWalState, fork: ForkPoint): boolean =>
  own.timeline !== fork.timeline ||
  !hasReached(positionAt(fork, fork.endLsn), positionAt(own, own.control.endLsn), {
    diverged: false,
    unknown: false,
  });

/**
 * Whether the local WAL extends past the timeline fork. The control data gives the exact end of WAL
 * only for a primary that was shut down cleanly.
 */
async function extendsPastFork(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres'>,
  own: LocalWalState,
  fork: ForkPoint,
  signal: AbortSignal,
): Promise<boolean> {
  const { control } = own;
  if (hasReplayedPastFork(own, fork) || own.hasLostWal === true) return true;
  if (control.clusterState === 'shut down') return false;
  const source = await createWalDumpSource(context, own, signal);
  const { ends, isComplete } = await summarizeDivergedWal(timelineRangesAfterFork(own, fork), {
    ...source,
    recordsMax: 1,
  });
  // A standby may not have reached the fork, but a primary has written the segment that contains it.
  return (
    ends.length > 0 ||
    (await findLostWal(context, { own, source, after: positionAt(fork, fork.endLsn) })) !== null ||
    (!isComplete &&
      control.clusterState === 'in production' &&
      !(await hasBackupLabel(dataDirectory(context.environment.dataVolume))))
  );
}

/**
 * Throws if this server is ahead of its primary on the same timeline. This happens only if the
 * primary has lost WAL, and the user must then decide which server's data to discard.
 */
export function assertNotAhead(
  own: LocalWalState,
  primary: UpstreamTimelineInfo,
  { server }: Upstream,
): void {
  const { endLsn } = own.control;
  if (hasReached(primary, positionAt(own, endLsn), { diverged: false, unknown: false })) return;
  const message =
    `this server is ahead of its primary ${server} on the same timeline (LSN ${endLsn} versus ${primary.lsn}), ` +
    `which means that ${server} has lost WAL. Decide which server's data to keep. ` +
    "To discard this server's data, run: pgswarm reclone … --replace-data";
  throw new OperatingError('refused', 'AheadOfUpstream', message);
}

/**
 * Builds the error for unrelated timelines. The server is not recloned automatically, because a
 * missing history file has the same symptom and this may be the last copy of the data.
 */
function noCommonTimelineError({ server }: Upstream): OperatingError {
  const message =
    `could not find the point of divergence: this server and ${server} have no common timeline. ` +
    "Compare the *.history files in pg_wal on both servers. To discard this server's data, run: " +
    'pgswarm reclone … --replace-data';
  return new OperatingError('refused', 'NoCommonTimeline', message);
}

async function queryUpstreamOrExplain(
  upstream: Upstream,
  password: string,
): Promise<UpstreamTimelineInfo> {
  try {
    return await inspectUpstream(upstream, password);
  } catch (error) {
    const { server, host, port } = upstream;
    const attempted = `could not query upstream ${server} (${host}:${port})`;
    throw explainPostgresFailure(error, attempted, 'UpstreamUnreachable');
  }
}
