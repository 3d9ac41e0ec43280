/**
 * Detects stray WAL, which a standby has but its upstream never wrote. Servers on one timeline must
 * have identical bytes at each LSN, and comparing positions alone cannot verify that.
 */
import {
  clearFrom,
  lastPage,
  type WalDirectory,
  type WalPart,
} from '../../adapters/postgres/own-wal';
import {
  lookAtUpstream,
  readUpstreamWal,
  type UpstreamSeen,
} from '../../adapters/postgres/upstream-check';
import { nameOfSegment } from '../../core/archive/wal-files';
import { compareLsn, formatLsn, lsnBytes, type Lsn } from '../../core/postgres/lsn';
import { type Upstream } from '../../core/protocol';
import { forkOf, type Lineage } from '../../core/replication/timelines';
import { partingOf, type TheirWal } from '../../core/postgres/wal-page';

export interface Followed {
  readonly upstream: Upstream;
  readonly password: string;
  readonly seen: UpstreamSeen;
}

/** A standby's local WAL and timeline history. */
export interface StandbyWal extends Lineage {
  readonly wal: WalDirectory;
}

/**
 * Returns where the WAL page replayed just before `lsn` first differs from the upstream's. Null if
 * it matches or the upstream has no WAL to compare.
 */
export async function strayBefore(
  lsn: Lsn,
  own: StandbyWal,
  followed: Followed,
): Promise<Lsn | null> {
  const page = await lastPage(own.wal, own.timeline, lsn);
  return page === null ? null : await strayOn(page, lsn, own, followed);
}

/**
 * Compares a saved copy of a replayed WAL page with the upstream, and returns the first LSN that
 * differs.
 */
export async function strayOn(
  page: WalPart,
  lsn: Lsn,
  { wal, ...lineage }: StandbyWal,
  followed: Followed,
): Promise<Lsn | null> {
  const startLsn = positionOf(page, wal);
  const length = Math.max(0, Number(lsnBytes(lsn) - lsnBytes(startLsn)));
  const bytes = page.bytes.subarray(0, Math.min(length, page.bytes.length));
  const theirs = await sameOf(page, { wal, ...lineage }, followed);
  const parting = theirs === null ? null : partingOf({ startLsn, bytes }, theirs);
  // A difference past the upstream's end of WAL is not stray, because the upstream may have lost
  // WAL.
  return parting !== null && theirs !== null && compareLsn(parting, theirs.endLsn) < 0
    ? parting
    : null;
}

/**
 * Zeroes the part of a stopped standby's last WAL page that differs from the upstream's. The
 * standby never received those bytes, but would replay them. WAL before `replayedLsn` is never
 * changed. Returns the first cleared LSN, or null.
 */
export async function clearTail(
  replayedLsn: Lsn | null,
  own: StandbyWal,
  followed: Followed,
): Promise<Lsn | null> {
  const { wal, timeline } = own;
  const page = await lastPage(wal, timeline, null);
  if (page === null) return null;
  const startLsn = positionOf(page, wal);
  const theirs = await sameOf(page, own, followed);
  // Do not clear a page beyond the upstream's end of WAL. That case is reported as
  // `AheadOfUpstream` for the user to resolve.
  if (theirs === null || compareLsn(theirs.endLsn, startLsn) <= 0) return null;
  const parting = partingOf({ startLsn, bytes: page.bytes }, theirs);
  if (parting === null) return null;
  if (replayedLsn !== null && compareLsn(parting, replayedLsn) < 0) return null;
  const offset = Number(lsnBytes(parting) - lsnBytes(startLsn));
  await clearFrom(wal, page.segment, page.offset + offset);
  return parting;
}

/** Queries the upstream, which must be a primary. */
export async function lookAt(upstream: Upstream, password: string): Promise<Followed> {
  return { upstream, password, seen: await lookAtUpstream(upstream, password) };
}

/**
 * Reads the upstream's version of a page. Null if it lacks the page or was never on that timeline.
 */
async function sameOf(
  page: WalPart,
  { wal, timeline, history }: StandbyWal,
  { upstream, password, seen }: Followed,
): Promise<TheirWal | null> {
  const fork = forkOf({ timeline, history }, seen);
  if (fork === 'unrelated') return null;
  if (fork !== 'endless' && fork.timeline !== timeline) return null;
  const segment = nameOfSegment(page.segment, wal.segmentBytes);
  const { offset, bytes } = page;
  const place = { segment, offset, length: bytes.length };
  const theirs = await readUpstreamWal(upstream, password, place);
  return theirs === null ? null : { ...theirs, leftAtLsn: fork === 'endless' ? null : fork.endLsn };
}

const positionOf = ({ segment, offset }: WalPart, { segmentBytes }: WalDirectory): Lsn =>
  formatLsn(BigInt(segment.number) * BigInt(segmentBytes) + BigInt(offset));
