/**
 * Checks whether a WAL page was written on the timeline in its segment's name.
 *
 * On a timeline switch, PostgreSQL recycles the segments beyond the switch point (xlog.c,
 * `RemoveNonParentXlogFiles`). If a segment is assigned its old number again, its stale pages have
 * valid addresses. A walreceiver overwrites only the bytes it receives, so records of the abandoned
 * timeline remain in the rest of the page. The next recovery would mistake them for the upstream's.
 */
import { advanceLsn, formatLsn, locateLsn, type Lsn } from './lsn';
import { along } from './position';
import { WAL_LONG_PAGE_HEADER, WAL_PAGE_BYTES, WAL_PAGE_HEADER } from './wal-layout';

const SEGMENT_BYTES_MIN = 1024 ** 2;

/**
 * If an end LSN points just past a page header, moves it back to the start of the page. A backup
 * taken on a standby can end at such an LSN. Without this adjustment, pg_waldump (17.12) reads
 * leftover data from the previous page as a record and reports valid WAL as corrupt.
 */
export function trimTrailingPageHeader(lsn: Lsn): Lsn {
  const [long, short] = [WAL_LONG_PAGE_HEADER.bytes, WAL_PAGE_HEADER.bytes];
  if (locateLsn(lsn, SEGMENT_BYTES_MIN).offset === long) return advanceLsn(lsn, -long);
  return locateLsn(lsn, WAL_PAGE_BYTES).offset === short ? advanceLsn(lsn, -short) : lsn;
}

/** Fields of `XLogPageHeaderData` (access/xlog_internal.h). */
export interface WalPageHeader {
  readonly timeline: number;
  readonly address: bigint;
}

/**
 * The origin of a WAL page. `own` pages belong to this timeline or an ancestor, `left over` pages
 * remain from an abandoned timeline, and `empty` pages contain nothing that recovery would read.
 */
export type WalPageOrigin = 'own' | 'left over' | 'empty';

/** Classifies the page at `address` in a segment of `timeline`, which started at `sinceLsn`. */
export function classifyWalPage(
  page: WalPageHeader,
  address: bigint,
  owner: { readonly timeline: number; readonly sinceLsn: Lsn },
): WalPageOrigin {
  if (page.address !== address) return 'empty';
  // If a timeline starts mid-page, that page's header names the previous timeline.
  const isOwn =
    page.timeline === owner.timeline ||
    along(owner).compare(formatLsn(address), owner.sinceLsn) < 0;
  return isOwn ? 'own' : 'left over';
}

/** A byte range of a server's WAL. */
export interface WalChunk {
  readonly timeline: number;
  readonly startLsn: Lsn;
  readonly bytes: Uint8Array;
}

/** The upstream's WAL for the same range. */
export interface UpstreamWalBytes {
  readonly bytes: Uint8Array;
  /** The end of the upstream's WAL. Bytes before this LSN will not change. */
  readonly endLsn: Lsn;
  /**
   * The LSN at which the upstream switched to a newer timeline, or null if both servers are on the
   * same timeline.
   */
  readonly leftAtLsn: Lsn | null;
}

/**
 * Returns the first LSN at which a server's WAL differs from its upstream's, or null if they match.
 * Data beyond the end of the upstream's WAL counts as a difference, because no other server writes
 * on that timeline. WAL beyond the upstream's timeline switch is handled in `timelines.ts`.
 */
export function findWalDivergence(own: WalChunk, upstream: UpstreamWalBytes): Lsn | null {
  const lengthTo = (lsn: Lsn): number => along(own).bytesBetween(own.startLsn, lsn);
  const left = upstream.leftAtLsn === null ? Infinity : lengthTo(upstream.leftAtLsn);
  const bytes = own.bytes.subarray(0, Math.min(own.bytes.length, left));
  const written = lengthTo(upstream.endLsn);
  const at = bytes.findIndex(
    (byte, index) => byte !== (index < written ? upstream.bytes[index] : 0),
  );
  // Trailing zeros only mean that the WAL has not been received yet.
  const isWritten = at >= 0 && bytes.subarray(at).some((byte) => byte !== 0);
  return isWritten ? advanceLsn(own.startLsn, at) : null;
}
