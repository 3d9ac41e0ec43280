/**
 * The layout of WAL page headers (access/xlog_internal.h) and record headers (access/xlogrecord.h),
 * which is the same in all supported PostgreSQL versions. Names that end in `At` are byte offsets.
 */

/** The WAL page size of all PostgreSQL builds that pgswarm runs (`--with-wal-blocksize`). */
export const WAL_PAGE_BYTES = 8192;

/** Each record starts at a multiple of this size (`MAXALIGN`). */
export const WAL_ALIGNMENT_BYTES = 8;

/** The header of every page (`XLogPageHeaderData`). */
export const WAL_PAGE_HEADER = {
  bytes: 24,
  /** `xlp_magic`, uint16. */
  magicAt: 0,
  /** `xlp_info`, uint16. See `WAL_PAGE_FLAGS`. */
  infoAt: 2,
  /** `xlp_tli`, uint32. */
  timelineAt: 4,
  /** `xlp_pageaddr`, uint64: the WAL position at which the page was written. */
  addressAt: 8,
  addressBytes: 8,
  /** `xlp_rem_len`, uint32: the remaining length of a record that began on an earlier page. */
  remainingLengthAt: 16,
} as const;

/** The header of a segment's first page, which has additional fields (`XLogLongPageHeaderData`). */
export const WAL_LONG_PAGE_HEADER = {
  bytes: 40,
  /** `xlp_seg_size`, uint32. */
  segmentBytesAt: 32,
  /** `xlp_xlog_blcksz`, uint32. */
  pageBytesAt: 36,
} as const;

/** `XLP_FIRST_IS_CONTRECORD` and `XLP_LONG_HEADER`. */
export const WAL_PAGE_FLAGS = { isContinued: 0x1, isLong: 0x2 } as const;

/** The header of a record (`XLogRecord`). */
export const WAL_RECORD_HEADER = {
  bytes: 24,
  /** `xl_tot_len`, uint32: the length of the record, including this header. */
  lengthAt: 0,
  lengthBytes: 4,
  /** `xl_info`, uint8. */
  infoAt: 16,
  /** `xl_rmid`, uint8: the resource manager. */
  managerAt: 17,
  /** `xl_crc`, uint32. */
  checksumAt: 20,
} as const;
