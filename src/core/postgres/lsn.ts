/**
 * An LSN in PostgreSQL's hexadecimal `X/Y` notation (manual: "pg_lsn Type"). It is stored
 * as a string for JSON serialization and compared through `position.ts`.
 */
export type Lsn = string;

const FORM = /^([0-9A-F]{1,8})\/([0-9A-F]{1,8})$/i;

export const isLsn = (text: string): boolean => FORM.test(text);

/** Converts an LSN to a byte offset. Throws if the text is not a valid LSN. */
export function lsnToBytes(lsn: Lsn): bigint {
  const match = FORM.exec(lsn);
  if (match?.[1] === undefined || match[2] === undefined) {
    throw new Error(`invalid LSN ${JSON.stringify(lsn)}`);
  }
  return (BigInt(`0x${match[1]}`) << 32n) + BigInt(`0x${match[2]}`);
}

/** The inverse of `lsnToBytes`. */
export function formatLsn(bytes: bigint): Lsn {
  const hexadecimal = (part: bigint): string => part.toString(16).toUpperCase();
  return `${hexadecimal(bytes >> 32n)}/${hexadecimal(bytes & 0xffffffffn)}`;
}

/**
 * Removes the zero padding that pg_waldump and PostgreSQL 19 print. LSNs are normalized when they
 * are read, so that equal positions are equal strings.
 */
export const normalizeLsn = (lsn: Lsn): Lsn => lsn.replace(/\/0+(?=.)/, '/');

/**
 * Returns a negative number if `a` precedes `b`, 0 if they are equal, and a positive number
 * otherwise.
 */
export function compareLsn(a: Lsn, b: Lsn): number {
  // Skip parsing for identical strings, which are common when timeline histories are compared.
  if (a === b) return 0;
  const difference = lsnToBytes(a) - lsnToBytes(b);
  return difference < 0n ? -1 : difference > 0n ? 1 : 0;
}

/** Moves an LSN by a number of bytes, which can be negative. */
export const advanceLsn = (lsn: Lsn, bytes: number): Lsn =>
  formatLsn(lsnToBytes(lsn) + BigInt(bytes));

/** Returns the number of the page or segment that contains `lsn`, and the offset within it. */
export function locateLsn(
  lsn: Lsn,
  unitBytes: number,
): { readonly number: number; readonly offset: number } {
  const [bytes, unit] = [lsnToBytes(lsn), BigInt(unitBytes)];
  return { number: Number(bytes / unit), offset: Number(bytes % unit) };
}

/** The file offset of `lsn` in the given segment. It is out of range if `lsn` lies in another. */
export const offsetInSegment = (lsn: Lsn, number: number, segmentBytes: number): number =>
  Number(lsnToBytes(lsn) - BigInt(number) * BigInt(segmentBytes));
