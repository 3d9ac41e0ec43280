/** Determines whether the local data directory contains WAL that the upstream lacks. */
import { join } from 'node:path';
import { readControlFields } from '../../adapters/postgres/control-data';
import { readWalBeyond, type WalSource } from '../../adapters/postgres/diverged-wal';
import { readText } from '../../adapters/postgres/durable-files';
import { type WalDirectory } from '../../adapters/postgres/own-wal';
import { explainFailure } from '../../adapters/postgres/failures';
import {
  beyondFork,
  forkOf,
  historyFile,
  parseTimelineHistory,
  type Fork,
  type Lineage,
} from '../../core/replication/timelines';
import {
  hasSegment,
  lookAtUpstream,
  type UpstreamSeen,
} from '../../adapters/postgres/upstream-check';
import { messageOf, OperatingError } from '../../core/errors';
import { compareLsn, type Lsn } from '../../core/postgres/lsn';
import { type ControlData, type Upstream } from '../../core/protocol';
import { type Action } from '../next-action/action';
import { type Using } from '../performer';
import { isFreshCopy } from '../postgres/data-directory';
import { dataDirectory, markStray, readMarks } from '../volume/volume';
import { afterComparison, rejoinOf, type Standing } from './ladder';
import { strayBefore, type Followed } from './stray';
import { noteLossless } from './lossless';

/** The WAL of the stopped local server. */
export interface OwnWal extends Lineage, Pick<WalSource, 'walDirectory'> {
  readonly control: ControlData;
}

/** The same timeouts as for any other shutdown. */
const STOP_LIMITS = { fastMs: 30_000, immediateMs: 5000 };
const MISSING_SEGMENT = /requested WAL segment ([0-9A-F]{24})/;

/** Runs the comparison and stores the result, which determines the rejoin method. */
export async function compare(
  performer: Using<'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state'>,
  { upstream, suspicion }: Extract<Action, { kind: 'compare' }>,
  signal: AbortSignal,
): Promise<void> {
  const { state } = performer;
  const standing = await standingTo(performer, upstream, suspicion, signal);
  const before = rejoinOf(state.values.rejoin, upstream);
  state.set({ rejoin: afterComparison({ ...before, suspicion }, standing) });
}

/**
 * Compares this server with the upstream. A running server is stopped first, so that its end of WAL
 * is fixed. Throws if the upstream is unreachable or not yet primary.
 */
export async function standingTo(
  performer: Using<'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state'>,
  upstream: Upstream,
  suspicion: string | null,
  signal: AbortSignal,
): Promise<Standing> {
  const { postgres, secrets } = performer;
  const look = async (): Promise<UpstreamSeen> =>
    await unlessAborted(signal, lookAt(upstream, secrets.replication));
  const before = await look();
  const isStopped = postgres.report.state === 'stopped';
  if (!isStopped) await postgres.stop(STOP_LIMITS);
  const own = await readOwnWal(performer);
  const seen = isStopped ? before : await look();
  const fork = forkOf(own, seen);
  if (fork === 'unrelated') throw unrelated(upstream);
  const strayLsn = await strayOf(performer, own, { upstream, password: secrets.replication, seen });
  if (strayLsn !== null) return { kind: 'stray', fromLsn: strayLsn };
  if (fork === 'endless') refuseAhead(own, seen, upstream);
  else if (await goesBeyond(performer, own, fork, signal)) {
    return { kind: 'diverged', fork };
  } else await noteLossless(performer);
  const segment = MISSING_SEGMENT.exec(suspicion ?? '')?.[1];
  if (segment === undefined || (await hasSegment(upstream, secrets.replication, segment))) {
    return { kind: 'aligned' };
  }
  return { kind: 'outrun', segment };
}

/**
 * Returns the LSN from which a stopped standby replayed stray WAL, and records it durably. Null if
 * there is none or the comparison is not possible.
 */
export async function strayOf(
  performer: Using<'archive' | 'environment' | 'log' | 'postgres' | 'state'>,
  { control, ...lineage }: OwnWal,
  followed: Followed,
): Promise<Lsn | null> {
  const { log, postgres, state } = performer;
  const { dataVolume } = performer.environment;
  if (postgres.report.state !== 'stopped' || !postgres.report.standbySignal) return null;
  if (await isFreshCopy(dataDirectory(dataVolume))) return null;
  try {
    const own = { ...lineage, wal: await walOf(performer) };
    const strayLsn = await strayBefore(control.endLsn, own, followed);
    if (strayLsn === null) return null;
    await markStray(dataVolume, strayLsn);
    state.set({ marks: await readMarks(dataVolume) });
    return strayLsn;
  } catch (error) {
    log.warn('Could not compare WAL with the upstream', { error: messageOf(error) });
    return null;
  }
}

/** Stops waiting on abort, because an upstream that has moved will never respond. */
async function unlessAborted<T>(signal: AbortSignal, answer: Promise<T>): Promise<T> {
  const aborted = new Promise<never>((_, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
  });
  return await Promise.race([answer, aborted]);
}

/** Reads a stopped server's timeline history and a lower bound on its end of WAL. */
export async function readOwnWal({
  environment,
  postgres,
}: Using<'environment' | 'postgres'>): Promise<OwnWal> {
  const walDirectory = join(dataDirectory(environment.dataVolume), 'pg_wal');
  const { report } = postgres;
  if (report.state !== 'stopped' || report.control === null) {
    const message = "the data directory's control data is unavailable";
    throw new OperatingError('stale', 'ControlDataUnreadable', message);
  }
  const { timeline } = report.control;
  const text = (await readText(join(walDirectory, historyFile(timeline)))) ?? '';
  return { timeline, history: parseTimelineHistory(text), walDirectory, control: report.control };
}

/** The WAL directory and its segment size. */
export async function walOf({
  archive,
  environment,
}: Using<'archive' | 'environment'>): Promise<WalDirectory> {
  const directory = dataDirectory(environment.dataVolume);
  const known = archive.database?.segmentBytes;
  const segmentBytes =
    known ?? Number((await readControlFields(directory, environment.binDirectory)).segmentBytes);
  return { path: join(directory, 'pg_wal'), segmentBytes };
}

/** The parameters for reading this server's WAL with pg_waldump. */
export async function walSource(
  { environment }: Using<'environment'>,
  { walDirectory }: OwnWal,
  signal: AbortSignal,
): Promise<WalSource> {
  const { binDirectory, dataVolume } = environment;
  const { segmentBytes } = await readControlFields(dataDirectory(dataVolume), binDirectory);
  return { walDirectory, segmentBytes: Number(segmentBytes), binDirectory, signal };
}

/**
 * Whether local WAL extends past the fork. The control data is conclusive only for a primary that
 * was shut down cleanly.
 */
async function goesBeyond(
  performer: Using<'environment'>,
  own: OwnWal,
  fork: Fork,
  signal: AbortSignal,
): Promise<boolean> {
  const { timeline, control } = own;
  if (timeline !== fork.timeline || compareLsn(control.endLsn, fork.endLsn) > 0) return true;
  if (control.clusterState === 'shut down') return false;
  const source = await walSource(performer, own, signal);
  const { ends } = await readWalBeyond(beyondFork(own, fork), { ...source, recordsMax: 1 });
  return ends.length > 0;
}

/**
 * A server can be ahead of its primary on the same timeline only if the primary's disk lost WAL.
 * The user must then decide which copy to discard.
 */
function refuseAhead({ control }: OwnWal, { lsn }: UpstreamSeen, { server }: Upstream): void {
  if (compareLsn(control.endLsn, lsn) <= 0) return;
  const message =
    `this server is ahead of its primary ${server} on the same timeline (LSN ${control.endLsn} versus ${lsn}), ` +
    `which means that ${server} has lost WAL. Decide which server's data to keep. ` +
    "To discard this server's data, run: pgswarm reclone … --replace-data";
  throw new OperatingError('refused', 'AheadOfUpstream', message);
}

/**
 * Builds the error for unrelated timelines. The server is not recloned automatically, because a
 * missing history file has the same symptom and this may be the last copy of the data.
 */
function unrelated({ server }: Upstream): OperatingError {
  const message =
    `could not find the point of divergence: this server and ${server} have no common timeline. ` +
    "Compare the *.history files in pg_wal on both servers. To discard this server's data, run: " +
    'pgswarm reclone … --replace-data';
  return new OperatingError('refused', 'NoCommonTimeline', message);
}

async function lookAt(upstream: Upstream, password: string): Promise<UpstreamSeen> {
  try {
    return await lookAtUpstream(upstream, password);
  } catch (error) {
    const { server, host, port } = upstream;
    const attempted = `could not query upstream ${server} (${host}:${port})`;
    throw explainFailure(error, { attempted, otherwise: 'UpstreamUnreachable' });
  }
}
