/** Checks and cleans up a stopped server's WAL before PostgreSQL replays it. */
import { clearLeftOvers } from '../../adapters/postgres/own-wal';
import { timeLimit } from '../../adapters/time-limit';
import { messageOf } from '../../core/errors';
import { type Upstream } from '../../core/protocol';
import { isFreshCopy, readUpstream } from '../postgres/data-directory';
import { type Using } from '../performer';
import { dataDirectory } from '../volume/volume';
import { readOwnWal, strayOf, walOf } from './compare';
import { clearTail, lookAt, type Followed } from './stray';

/**
 * A reachable upstream responds within milliseconds, and a standby must be able to start without
 * it.
 */
const UPSTREAM_MAX_MS = 2000;

/** Clears old-timeline WAL from segments that were recycled under the new timeline's names. */
export async function clearLeftOverWal(
  performer: Using<'archive' | 'environment' | 'log'>,
): Promise<void> {
  const segments = await clearLeftOvers(await walOf(performer));
  if (segments.length === 0) return;
  performer.log.info('Cleared stale WAL left over from a previous timeline', { segments });
}

/**
 * Clears stale records after the WAL that a standby received. Returns false if it has already
 * replayed some of them, in which case it must not start as a follower. Does not wait for an
 * unreachable upstream.
 */
export async function isFitToFollow(
  performer: Using<'archive' | 'environment' | 'log' | 'postgres' | 'secrets' | 'state' | 'strays'>,
  upstream: Upstream | null,
  signal: AbortSignal,
): Promise<boolean> {
  const { environment, log, postgres, secrets, state, strays } = performer;
  const { report } = postgres;
  if (report.state !== 'stopped' || report.control === null) return true;
  const { systemIdentifier } = report.control;
  const directory = dataDirectory(environment.dataVolume);
  // An assignment without an upstream means that the server is detached or about to be promoted.
  const isTold = upstream !== null || state.values.assignment !== null;
  const place = isTold ? upstream : await readUpstream(directory, systemIdentifier);
  if (place === null || place.slot === null) return true;
  const looking = lookAt(place, secrets.replication);
  const followed = await answerOf(looking, timeLimit(UPSTREAM_MAX_MS, signal));
  signal.throwIfAborted();
  if (followed instanceof Error) {
    const fields = { upstream: place.server, error: messageOf(followed) };
    log.info('Could not query the upstream; postponing the WAL consistency check', fields);
    const own = (await isFreshCopy(directory)) ? null : await readOwnWal(performer);
    await strays.begin(own === null ? null : { ...own, wal: await walOf(performer) });
    return true;
  }
  await strays.begin(null);
  return await isFit(performer, followed);
}

async function isFit(
  performer: Using<'archive' | 'environment' | 'log' | 'postgres' | 'state'>,
  followed: Followed,
): Promise<boolean> {
  const { log } = performer;
  const { upstream } = followed;
  const own = await readOwnWal(performer);
  const strayLsn = await strayOf(performer, own, followed);
  if (strayLsn !== null) {
    log.warn('This standby has replayed WAL that its upstream never wrote', {
      upstream: upstream.server,
      strayLsn,
    });
    return false;
  }
  try {
    const isFresh = await isFreshCopy(dataDirectory(performer.environment.dataVolume));
    const replayedLsn = isFresh ? null : own.control.endLsn;
    const wal = await walOf(performer);
    const fromLsn = await clearTail(replayedLsn, { ...own, wal }, followed);
    if (fromLsn !== null) log.info('Cleared stale WAL that the upstream never wrote', { fromLsn });
  } catch (error) {
    log.warn('Could not compare the last WAL page with the upstream', { error: messageOf(error) });
  }
  return true;
}

/** Returns the result, or an Error on failure or timeout. */
async function answerOf<T>(answer: Promise<T>, limit: AbortSignal): Promise<T | Error> {
  const late = new Promise<Error>((resolve) => {
    limit.addEventListener('abort', () => resolve(new Error('the request timed out')), {
      once: true,
    });
  });
  const failed = (error: unknown): Error => new Error(messageOf(error), { cause: error });
  return await Promise.race([answer.catch(failed), late]);
}
