/**
 * Checks the page headers, record links and record checksums of one WAL segment, following the rules
 * of xlogreader.c. A record that crosses a segment boundary is only summarized here, and is checked
 * in `segment-joins.ts`.
 */
import { CRC32C_START, updateCrc32c, viewOf } from '../../postgres/crc32c';
import {
  alignWalOffset,
  WAL_LONG_PAGE_HEADER as LONG_PAGE,
  WAL_PAGE_BYTES,
  WAL_PAGE_FLAGS,
  WAL_PAGE_HEADER as PAGE,
  WAL_RECORD_HEADER as RECORD,
  WAL_RECORD_TYPES,
} from '../../postgres/wal-layout';
import { type WalSegment } from './wal-files';

/** The part of a record that lies in one segment. */
export interface RecordFragment {
  /** The number of bytes from the start of the fragment to the end of the record. */
  readonly remainingBytes: number;
  readonly bytes: number;
  /** The first bytes, up to the size of a record header. */
  readonly start: Uint8Array;
  /** The CRC state of the other bytes. It starts from zero unless the fragment begins the record. */
  readonly crc: number;
}

export interface SegmentScan {
  readonly segment: WalSegment;
  readonly problem: string | null;
  /** The end of the last record before the problem. */
  readonly validBytes: number;
  readonly firstPage: { readonly magic: number; readonly timeline: number } | null;
  /** The continuation of a record from an earlier segment, unless a crash cut it off. */
  readonly head: RecordFragment | null;
  /** The beginning of a record that continues beyond the scanned bytes. */
  readonly tail: RecordFragment | null;
  /** Whether the first record requires that the previous segment has no unfinished record. */
  readonly startsAfresh: boolean;
  /** The address of the record that precedes such a first record, or 0 if it names none. */
  readonly firstLink: number;
  /** The address of the last complete record that begins in this segment, if there is one. */
  readonly lastRecordAt: number | null;
}

export interface WalOrigin {
  readonly systemIdentifier: string;
  readonly segmentBytes: number;
}

/** `dataCrc` covers the data. The header is added last (xloginsert.c, `XLogRecordAssemble`). */
export const computeRecordChecksum = (header: DataView, dataCrc: number): number =>
  ~updateCrc32c(dataCrc, header, 0, RECORD.checksumAt);

export const hasValidChecksum = (header: DataView, dataCrc: number): boolean =>
  computeRecordChecksum(header, dataCrc) === header.getInt32(RECORD.checksumAt, true);

const readAddress = (view: DataView, at: number): number =>
  view.getUint32(at + 4, true) * 2 ** 32 + view.getUint32(at, true);

export class SegmentScanner {
  readonly #segment: WalSegment;
  readonly #origin: WalOrigin;
  readonly #address: number;
  readonly #page = new DataView(new ArrayBuffer(LONG_PAGE.bytes));
  #offset = 0;
  #validBytes = 0;
  #problem: string | null = null;
  #firstPage: SegmentScan['firstPage'] = null;
  #timeline = 1;
  #head: RecordFragment | null = null;
  #startsAfresh = false;
  #firstLink = 0;
  #previousAt = -1;
  #isSwitched = false;
  #wasCutOff = false;
  // The current record. Its offset is -1 if it began in an earlier segment.
  readonly #header = new DataView(new ArrayBuffer(RECORD.bytes));
  #recordAt = 0;
  #length: number = RECORD.bytes;
  #read = 0;
  #crc = CRC32C_START;

  constructor(segment: WalSegment, origin: WalOrigin) {
    this.#segment = segment;
    this.#origin = origin;
    this.#address = segment.number * origin.segmentBytes;
  }

  /** The result for the bytes so far. */
  get scan(): SegmentScan {
    const fragment = this.#read === 0 ? null : this.#fragment();
    return {
      segment: this.#segment,
      problem: this.#problem,
      validBytes: this.#validBytes,
      firstPage: this.#firstPage,
      head: this.#recordAt < 0 ? fragment : this.#head,
      tail: this.#recordAt < 0 ? null : fragment,
      startsAfresh: this.#startsAfresh,
      firstLink: this.#firstLink,
      lastRecordAt: this.#previousAt < 0 ? null : this.#address + this.#previousAt,
    };
  }

  /**
   * Scans the next bytes, and zeroes those after a switch record, as the primary has done. A standby
   * that replays the record before it has received that padding keeps the contents of a recycled file.
   */
  pushAndClearPadding(chunk: Uint8Array): void {
    const start = this.#offset;
    this.push(chunk);
    if (this.#isSwitched && this.#problem === null) {
      chunk.fill(0, Math.max(0, this.#validBytes - start));
    }
  }

  /** Returns the result for a segment that should be complete. */
  finish(): SegmentScan {
    if (this.#offset !== this.#origin.segmentBytes) this.#fail('unexpected end of file');
    return this.scan;
  }

  /** Scans the next bytes. A chunk can end anywhere. */
  push(chunk: Uint8Array): void {
    const view = viewOf(chunk);
    const start = this.#offset;
    for (let at = 0; at < chunk.length && this.#problem === null && !this.#isSwitched;) {
      const inPage = this.#offset % WAL_PAGE_BYTES;
      const headerBytes = this.#offset < WAL_PAGE_BYTES ? LONG_PAGE.bytes : PAGE.bytes;
      if (inPage < headerBytes) {
        this.#page.setUint8(inPage, view.getUint8(at));
        this.#offset += 1;
        if (inPage + 1 === headerBytes) this.#beginPage(this.#offset - headerBytes);
      } else if (this.#offset < this.#validBytes) {
        this.#offset = this.#validBytes;
      } else {
        this.#readRecord(view, at, Math.min(chunk.length, at + WAL_PAGE_BYTES - inPage));
      }
      at = this.#offset - start;
    }
    this.#offset = start + chunk.length;
    if (this.#isSwitched && this.#previousAt < 0) this.#confirmContinuedSwitch(chunk, start);
  }

  /** The end of an ordinary record can resemble that of a switch record, but more WAL follows it. */
  #confirmContinuedSwitch(chunk: Uint8Array, start: number): void {
    const [from, to] = [this.#validBytes, WAL_PAGE_BYTES].map((at) => Math.max(0, at - start));
    if (chunk.subarray(from, to).some((byte) => byte !== 0)) {
      this.#fail('invalid record length', this.#validBytes);
    }
  }

  #beginPage(offset: number): void {
    const page = this.#page;
    const timeline = page.getUint32(PAGE.timelineAt, true);
    this.#firstPage ??= { magic: page.getUint16(PAGE.magicAt, true), timeline };
    if (!this.#isValidPage(offset, timeline)) this.#fail('invalid page header', offset);
    else if (offset === 0 && !this.#isOwnSystem()) {
      this.#fail('header of a different database system', offset);
    }
    this.#timeline = timeline;
    const remaining = page.getUint32(PAGE.remainingLengthAt, true);
    if ((page.getUint16(PAGE.infoAt, true) & WAL_PAGE_FLAGS.isContinued) === 0) {
      this.#wasCutOff ||= this.#read > 0;
      this.#beginRecord();
    } else if (offset === 0 && remaining > 0) {
      [this.#recordAt, this.#length, this.#crc] = [-1, remaining, 0];
    } else if (this.#read === 0 || remaining !== this.#length - this.#read) {
      this.#fail('invalid continuation of a record', offset);
    }
  }

  /** The first segment of a timeline begins with pages of its ancestors. */
  #isValidPage(offset: number, timeline: number): boolean {
    const flags = this.#page.getUint16(PAGE.infoAt, true);
    return (
      this.#page.getUint16(PAGE.magicAt, true) === this.#firstPage?.magic &&
      (flags & ~WAL_PAGE_FLAGS.all) === 0 &&
      ((flags & WAL_PAGE_FLAGS.isLong) !== 0) === (offset === 0) &&
      readAddress(this.#page, PAGE.addressAt) === this.#address + offset &&
      timeline >= this.#timeline &&
      timeline <= this.#segment.timeline
    );
  }

  #isOwnSystem(): boolean {
    const identifier = this.#page.getBigUint64(LONG_PAGE.systemIdentifierAt, true);
    return (
      identifier === BigInt.asUintN(64, BigInt(this.#origin.systemIdentifier)) &&
      this.#page.getUint32(LONG_PAGE.segmentBytesAt, true) === this.#origin.segmentBytes &&
      this.#page.getUint32(LONG_PAGE.pageBytesAt, true) === WAL_PAGE_BYTES
    );
  }

  #beginRecord(): void {
    this.#recordAt = alignWalOffset(this.#offset);
    this.#length = RECORD.bytes;
    this.#read = 0;
    this.#crc = CRC32C_START;
  }

  /** Reads the next part of either the header or the data. */
  #readRecord(view: DataView, from: number, limit: number): void {
    let bytes = Math.min(limit - from, this.#length - this.#read);
    if (this.#read < RECORD.bytes) {
      bytes = Math.min(bytes, RECORD.bytes - this.#read);
      this.#readHeader(view, from, bytes);
    } else this.#crc = updateCrc32c(this.#crc, view, from, from + bytes);
    this.#read += bytes;
    this.#offset += bytes;
    if (this.#read < this.#length) return;
    if (this.#recordAt < 0) this.#head = this.#fragment();
    else this.#checkRecord();
    if (this.#problem === null && this.#length > 0) this.#validBytes = alignWalOffset(this.#offset);
    this.#beginRecord();
  }

  #readHeader(view: DataView, from: number, bytes: number): void {
    const header = this.#header;
    const read = this.#read;
    for (let at = 0; at < bytes; at += 1) header.setUint8(read + at, view.getUint8(from + at));
    if (this.#recordAt >= 0 && read + bytes >= RECORD.lengthBytes) {
      this.#length = header.getUint32(RECORD.lengthAt, true);
    }
  }

  #checkRecord(): void {
    const at = this.#recordAt;
    if (this.#length < RECORD.bytes) {
      this.#isSwitched = this.#previousAt < 0 && isEndOfSwitchRecord(this.#head);
      if (!this.#isSwitched) this.#fail('invalid record length', at);
      return;
    }
    const type = this.#header.getUint16(RECORD.infoAt, true) & WAL_RECORD_TYPES.mask;
    const isOverwrite = type === WAL_RECORD_TYPES.overwriteContinuation;
    if (!hasValidChecksum(this.#header, this.#crc)) this.#fail('incorrect record checksum', at);
    else if (!this.#followsPrevious()) this.#fail('incorrect link to the previous record', at);
    else if (this.#wasCutOff && !isOverwrite) this.#fail('missing continuation of a record', at);
    if (at === LONG_PAGE.bytes && !isOverwrite) {
      this.#startsAfresh = true;
      this.#firstLink = this.#problem === null ? readAddress(this.#header, RECORD.previousAt) : 0;
    }
    this.#wasCutOff = false;
    this.#previousAt = at;
    this.#isSwitched = type === WAL_RECORD_TYPES.switch;
  }

  #followsPrevious(): boolean {
    const link = readAddress(this.#header, RECORD.previousAt);
    return this.#previousAt < 0 ? link <= this.#address : link === this.#address + this.#previousAt;
  }

  #fragment(): RecordFragment {
    const start = new Uint8Array(this.#header.buffer.slice(0, this.#read));
    return { remainingBytes: this.#length, bytes: this.#read, start, crc: this.#crc };
  }

  #fail(problem: string, offset = this.#offset): void {
    this.#problem ??= `${problem} at offset ${offset}`;
  }
}

/** A switch record that crosses a segment boundary leaves the rest of the second segment unused. */
function isEndOfSwitchRecord(head: RecordFragment | null): boolean {
  if (head === null || head.bytes >= RECORD.bytes) return false;
  const infoAt = head.bytes - RECORD.bytes + RECORD.infoAt;
  const { mask, switch: type } = WAL_RECORD_TYPES;
  return infoAt >= 0 && (viewOf(head.start).getUint16(infoAt, true) & mask) === type;
}
