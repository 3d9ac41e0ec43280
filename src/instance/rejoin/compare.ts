/** Compares the data directory with its upstream: has it anything that the upstream has not? */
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

/** The WAL of this server, which is stopped. */
export interface OwnWal extends Lineage, Pick<WalSource, 'walDirectory'> {
  readonly control: ControlData;
}

/** A stop before a comparison is like any other one. */
const STOP_LIMITS = { fastMs: 30_000, immediateMs: 5000 };
const MISSING_SEGMENT = /requested WAL segment ([0-9A-F]{24})/;

/** Notes where this server stands, for `nextRung`. */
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
 * Where this server stands. One that runs is stopped for it: the end of what a running one receives
 * moves. Throws while the upstream cannot be asked, or is no primary yet.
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

/** Of a server that was a standby; null, too, when its upstream cannot say. The mark outlives a restart. */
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
    log.warn('The WAL could not be compared with the upstream', { error: messageOf(error) });
    return null;
  }
}

/** Nothing waits for an answer from a place where nobody is any more. */
async function unlessAborted<T>(signal: AbortSignal, answer: Promise<T>): Promise<T> {
  const aborted = new Promise<never>((_, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
  });
  return await Promise.race([answer, aborted]);
}

/** The timelines of a stopped server, and where its WAL ends at least. */
export async function readOwnWal({
  environment,
  postgres,
}: Using<'environment' | 'postgres'>): Promise<OwnWal> {
  const walDirectory = join(dataDirectory(environment.dataVolume), 'pg_wal');
  const { report } = postgres;
  if (report.state !== 'stopped' || report.control === null) {
    const message = 'the control data of the data directory is not known';
    throw new OperatingError('stale', 'ControlDataUnreadable', message);
  }
  const { timeline } = report.control;
  const text = (await readText(join(walDirectory, historyFile(timeline)))) ?? '';
  return { timeline, history: parseTimelineHistory(text), walDirectory, control: report.control };
}

/** The segments of the data directory. */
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

/** What pg_waldump needs to read this server's WAL. */
export async function walSource(
  { environment }: Using<'environment'>,
  { walDirectory }: OwnWal,
  signal: AbortSignal,
): Promise<WalSource> {
  const { binDirectory, dataVolume } = environment;
  const { segmentBytes } = await readControlFields(dataDirectory(dataVolume), binDirectory);
  return { walDirectory, segmentBytes: Number(segmentBytes), binDirectory, signal };
}

/** A server that was not stopped as primary, in order, may have more than its control data says. */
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
 * On one timeline nobody can have more than its primary, unless the primary's disk has lost some.
 * Neither copy is thrown away for that by a program.
 */
function refuseAhead({ control }: OwnWal, { lsn }: UpstreamSeen, { server }: Upstream): void {
  if (compareLsn(control.endLsn, lsn) <= 0) return;
  const message =
    `this server's WAL goes on to ${control.endLsn}, that of its primary ${server} only to ${lsn}, on ` +
    `the same timeline: ${server} has lost WAL. Decide which of the two is right; to give up this ` +
    'one, have its data replaced: pgswarm reclone … --replace-data';
  throw new OperatingError('refused', 'AheadOfUpstream', message);
}

/** A history file that is missing looks the same: no reason to give up what may be the last copy. */
function unrelated({ server }: Upstream): OperatingError {
  const message =
    `no timeline of this server is one of ${server}'s: where they parted is not known. Compare the ` +
    '*.history files in pg_wal of both; to give up this copy, have it replaced: ' +
    'pgswarm reclone … --replace-data';
  return new OperatingError('refused', 'NoCommonTimeline', message);
}

async function lookAt(upstream: Upstream, password: string): Promise<UpstreamSeen> {
  try {
    return await lookAtUpstream(upstream, password);
  } catch (error) {
    const { server, host, port } = upstream;
    const attempted = `looking at ${server} (${host}:${port}) before following it`;
    throw explainFailure(error, { attempted, otherwise: 'UpstreamUnreachable' });
  }
}
