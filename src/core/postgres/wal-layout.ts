/**
 * The layout of WAL page headers (access/xlog_internal.h) and record headers (access/xlogrecord.h),
 * which is the same in all supported PostgreSQL versions. Names that end in `At` are byte offsets.
 */

/** The WAL page size of all PostgreSQL builds that pgswarm runs (`--with-wal-blocksize`). */
export const WAL_PAGE_BYTES = 8192;

/** Each record starts at a multiple of this size (`MAXALIGN`). */
export const WAL_ALIGNMENT_BYTES = 8;

export const alignWalOffset = (offset: number): number =>
  (offset + WAL_ALIGNMENT_BYTES - 1) & -WAL_ALIGNMENT_BYTES;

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
  /** `xlp_sysid`, uint64. */
  systemIdentifierAt: 24,
  /** `xlp_seg_size`, uint32. */
  segmentBytesAt: 32,
  /** `xlp_xlog_blcksz`, uint32. */
  pageBytesAt: 36,
} as const;

/** `XLP_FIRST_IS_CONTRECORD`, `XLP_LONG_HEADER` and `XLP_ALL_FLAGS`. */
export const WAL_PAGE_FLAGS = { isContinued: 0x1, isLong: 0x2, all: 0xf } as const;

/** The header of a record (`XLogRecord`). */
export const WAL_RECORD_HEADER = {
  bytes: 24,
  /** `xl_tot_len`, uint32: the length of the record, including this header. */
  lengthAt: 0,
  lengthBytes: 4,
  /** `xl_prev`, uint64: the position of the previous record. */
  previousAt: 8,
  /** `xl_info`, uint8. */
  infoAt: 16,
  /** `xl_rmid`, uint8: the resource manager. */
  managerAt: 17,
  /** `xl_crc`, uint32. */
  checksumAt: 20,
} as const;

/** Record types, as the uint16 that consists of `xl_info` and `xl_rmid`. */
export const WAL_RECORD_TYPES = {
  /** The low four bits of `xl_info` are not part of the type. */
  mask: 0xfff0,
  /** `XLOG_SWITCH`, which is always the last record in its segment. */
  switch: 0x0040,
  /** `XLOG_OVERWRITE_CONTRECORD`, which replaces the rest of a record that a crash cut off. */
  overwriteContinuation: 0x00d0,
  /** `XLOG_TBLSPC_CREATE`. */
  createTablespace: 0x0500,
} as const;
