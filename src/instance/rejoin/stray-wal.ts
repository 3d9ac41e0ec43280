/**
 * Detects WAL on a standby that its upstream never wrote. Servers on the same timeline must have
 * identical bytes at each LSN. Comparing LSNs cannot verify this, so the contents of WAL pages are
 * compared.
 */
import {
  zeroRestOfWalPage,
  readLastWalPage,
  type WalDirectory,
  type WalSegmentSlice,
} from '../../adapters/postgres/wal-pages';
import {
  inspectUpstream,
  readUpstreamWal,
  type UpstreamTimelineInfo,
} from '../../adapters/postgres/upstream-check';
import { formatSegmentName } from '../../core/backups/archive/wal-files';
import { formatLsn, type Lsn } from '../../core/postgres/lsn';
import { along, hasReached, type Position, positionAt } from '../../core/postgres/position';
import { findForkPoint, type TimelineHistory } from '../../core/postgres/timelines';
import { findWalDivergence, type UpstreamWalBytes } from '../../core/postgres/wal-page';
import { type Upstream } from '../../core/postgres/replication-types';

export interface UpstreamContext {
  readonly upstream: Upstream;
  readonly password: string;
  readonly timelineInfo: UpstreamTimelineInfo;
}

/** A standby's local WAL and timeline history. */
export interface StandbyWalState extends TimelineHistory {
  readonly wal: WalDirectory;
}

/**
 * Compares the WAL page replayed just before `lsn` with the upstream's copy, and returns the first
 * LSN that differs. Returns null if the pages match or the upstream has no WAL to compare.
 */
export async function findWalMismatchBeforeLsn(
  lsn: Lsn,
  own: StandbyWalState,
  upstreamContext: UpstreamContext,
): Promise<Lsn | null> {
  const page = await readLastWalPage(own.wal, own.timeline, lsn);
  return page === null ? null : await findWalMismatchInPage(page, lsn, own, upstreamContext);
}

/** Unlike `findWalMismatchBeforeLsn`, this does not accept a page that cannot be compared. */
export async function isWalConfirmedBeforeLsn(
  lsn: Lsn,
  own: StandbyWalState,
  upstreamContext: UpstreamContext,
): Promise<boolean> {
  const page = await readLastWalPage(own.wal, own.timeline, lsn);
  const upstreamPage = page && (await readUpstreamPage(page, own, upstreamContext));
  return (
    page !== null && upstreamPage !== null && comparePages(page, lsn, own, upstreamPage) === null
  );
}

/**
 * Compares a saved copy of a replayed WAL page with the upstream, and returns the first LSN that
 * differs.
 */
export async function findWalMismatchInPage(
  page: WalSegmentSlice,
  lsn: Lsn,
  own: StandbyWalState,
  upstreamContext: UpstreamContext,
): Promise<Lsn | null> {
  const upstreamPage = await readUpstreamPage(page, own, upstreamContext);
  if (upstreamPage === null) return null;
  const divergenceLsn = comparePages(page, lsn, own, upstreamPage);
  // Ignore differences past the end of the upstream's WAL, because the upstream itself may have
  // lost WAL.
  return divergenceLsn !== null && hasWritten(upstreamPage, positionAt(own, divergenceLsn))
    ? divergenceLsn
    : null;
}

/** Returns the first LSN before `lsn` at which the pages differ, or null. */
function comparePages(
  page: WalSegmentSlice,
  lsn: Lsn,
  own: StandbyWalState,
  upstreamPage: UpstreamWalBytes,
): Lsn | null {
  const startLsn = positionOf(page, own.wal);
  const length = along(own).bytesBetween(startLsn, lsn);
  const bytes = page.bytes.subarray(0, Math.min(length, page.bytes.length));
  return findWalDivergence({ timeline: own.timeline, startLsn, bytes }, upstreamPage);
}

/**
 * Zeroes the part of a stopped standby's last WAL page that differs from the upstream's. The
 * standby never received those bytes, but would replay them. WAL before `replayedLsn` is never
 * changed. Returns the first cleared LSN, or null.
 */
export async function clearMismatchedWalTail(
  replayedLsn: Lsn | null,
  own: StandbyWalState,
  upstreamContext: UpstreamContext,
): Promise<Lsn | null> {
  const { wal, timeline } = own;
  const page = await readLastWalPage(wal, timeline, null);
  if (page === null) return null;
  const startLsn = positionOf(page, wal);
  const upstreamPage = await readUpstreamPage(page, own, upstreamContext);
  // Do not clear a page beyond the upstream's end of WAL. That case is reported as
  // `AheadOfUpstream` for the user to resolve.
  if (upstreamPage === null || !hasWritten(upstreamPage, positionAt(own, startLsn))) return null;
  const divergenceLsn = findWalDivergence({ timeline, startLsn, bytes: page.bytes }, upstreamPage);
  if (divergenceLsn === null) return null;
  if (replayedLsn !== null && along(own).compare(divergenceLsn, replayedLsn) < 0) return null;
  const offset = along(own).bytesBetween(startLsn, divergenceLsn);
  await zeroRestOfWalPage(wal, page.segment, page.offset + offset);
  return divergenceLsn;
}

/**
 * Queries the upstream for the information needed to compare WAL with it. The upstream must be a
 * primary.
 */
export async function loadUpstreamContext(
  upstream: Upstream,
  password: string,
): Promise<UpstreamContext> {
  return { upstream, password, timelineInfo: await inspectUpstream(upstream, password) };
}

/**
 * Reads the upstream's version of a page. Returns null if the upstream lacks the page or was never
 * on that timeline.
 */
async function readUpstreamPage(
  page: WalSegmentSlice,
  { wal, timeline, history }: StandbyWalState,
  { upstream, password, timelineInfo }: UpstreamContext,
): Promise<UpstreamWalBytes | null> {
  const fork = findForkPoint({ timeline, history }, timelineInfo);
  if (fork === 'unrelated') return null;
  if (fork !== 'endless' && fork.timeline !== timeline) return null;
  const segment = formatSegmentName(page.segment, wal.segmentBytes);
  const { offset, bytes } = page;
  const range = { segment, offset, length: bytes.length };
  const upstreamPage = await readUpstreamWal(upstream, password, range);
  return upstreamPage === null
    ? null
    : { ...upstreamPage, leftAtLsn: fork === 'endless' ? null : fork.endLsn };
}

/** `readUpstreamPage` has checked that the upstream's history includes the position's timeline. */
const hasWritten = ({ endLsn }: UpstreamWalBytes, position: Position): boolean =>
  !hasReached(position, positionAt(position, endLsn), { diverged: true, unknown: true });

const positionOf = ({ segment, offset }: WalSegmentSlice, { segmentBytes }: WalDirectory): Lsn =>
  formatLsn(BigInt(segment.number) * BigInt(segmentBytes) + BigInt(offset));
