/** Handles an in-place restore of a primary that has lost the end of its `pg_wal`. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathExists } from '../../adapters/files/missing';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import { OperatingError } from '../../core/base/errors';
import {
  type Position,
  latestPosition,
  positionAt,
  hasReached,
} from '../../core/postgres/position';
import { newestTimelineHistory } from '../../core/postgres/timelines';
import { RESTORE_FILE_NAMES } from '../../core/backups/restore/in-place';
import { formatAcceptDataLossHint } from '../../core/backups/restore/later-wal';
import { listTimelineWal, type ReplayRange } from '../../core/backups/restore/replay-range';
import { describeRecoveryTarget } from '../../core/backups/restore/target';
import { type Archive } from '../archive/archive';
import { reachesPosition } from '../archive/remaining-wal';
import { type BackupManager } from '../backup/backups';
import { type RestorePlan } from './plan';

/**
 * Returns the known end of the WAL if the original data directory, which must be stopped, does not
 * reach it. Later commits may then exist elsewhere, or be lost.
 */
export async function findUnconfirmedEnd(
  volume: string,
  archive: Pick<Archive, 'contents' | 'database' | 'isWalUnusable'>,
  reached: readonly Position[],
): Promise<WalEndPosition | null> {
  const contents = await archive.contents();
  if (contents === null || archive.database === null) return null;
  const { timeline, endLsn: lsn } = listTimelineWal(
    newestTimelineHistory(contents.histories),
    contents,
  );
  const { before, data, journal } = RESTORE_FILE_NAMES;
  const original = (await pathExists(join(volume, journal))) ? before : data;
  const end = latestPosition({ timeline, lsn }, ...reached);
  if (await archive.isWalUnusable()) return end;
  return (await reachesPosition(join(volume, original, 'pg_wal'), end, archive.database))
    ? null
    : end;
}

export const LOST_TAIL_CAVEAT =
  "the primary's pg_wal does not show where the WAL ended, so any commits that had not been archived are missing";

/** A stopped server opens its archive only when it learns of the restore. */
const PEER_WAIT_MS = 8000;
const PEER_POLL_MS = 500;

/** Waits for the archives of the other servers, and returns a warning that names the missing ones. */
export async function awaitPeerArchives(
  archive: Pick<Archive, 'contents' | 'peers'>,
  backups: Pick<BackupManager, 'hasPolicy'>,
  signal: AbortSignal,
): Promise<string> {
  const deadlineMs = performance.now() + PEER_WAIT_MS;
  while (
    (archive.peers.unlisted.length > 0 || !backups.hasPolicy) &&
    performance.now() < deadlineMs
  ) {
    await sleep(PEER_POLL_MS, undefined, { signal });
    await archive.contents();
  }
  const names = archive.peers.unlisted.join(', ');
  return names === ''
    ? LOST_TAIL_CAVEAT
    : `${LOST_TAIL_CAVEAT}. The archives of these servers may have them, but could not be read: ${names}`;
}

export function describeKnownLoss(wal: ReplayRange, reached: readonly Position[]): string {
  const end = positionAt(wal, wal.endLsn);
  const known = latestPosition(end, ...reached.filter(({ timeline }) => timeline === wal.timeline));
  return known === end
    ? ''
    : `. The WAL from ${end.lsn} to at least ${known.lsn} is known to be lost`;
}

/** Throws if a plan for all WAL ends before a position that the previous attempt has read. */
export function requireWalOfEarlierAttempt(
  { target, expected }: Pick<RestorePlan, 'target' | 'expected'>,
  earlier: Position | undefined,
): void {
  if (
    target.point.kind === 'lsn' ||
    hasReached(expected, earlier ?? null, { diverged: true, unknown: true })
  ) {
    return;
  }
  const message = `could not restore to ${describeRecoveryTarget(target)}: the archive now ends at ${expected.lsn}, before WAL that the previous attempt had read. Undo the restore and begin it again. ${formatAcceptDataLossHint(expected)}`;
  throw new OperatingError('refused', 'WalMissing', message);
}
