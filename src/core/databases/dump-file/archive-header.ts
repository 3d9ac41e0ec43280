/**
 * Checks the start of a pg_dump archive. The format has no checksum, and pg_restore reports success
 * if a damaged header makes the archive seem to have no entries. The layout is that of `ReadHead`
 * in PostgreSQL's `pg_backup_archiver.c`.
 */

/** The header and the first entry fit into this many bytes. */
export const ARCHIVE_HEAD_BYTES = 1024;

const MAGIC = 'PGDMP';
const [MINOR_VERSION_AT, INTEGER_SIZE_AT, COMPRESSION_AT] = [6, 8, 11];
/** The format versions that PostgreSQL 8.0 to 18 write. */
const [OLDEST_MINOR_VERSION, NEWEST_MINOR_VERSION] = [10, 16];
/** Since this version, the compression is a byte instead of an integer. */
const COMPRESSION_BYTE_MINOR_VERSION = 15;
const TIMESTAMP_FIELDS = 7;
/** The database's name, and the versions of the server and of pg_dump. */
const HEADER_STRINGS = 3;
/** pg_dump writes this entry first, even if the database is empty. */
const ENCODING_ENTRY = /SET client_encoding = '\w+';(\r*)\n/;

export const isArchive = (head: Uint8Array): boolean => decode(head).startsWith(MAGIC);

/** Returns null if the header is intact, or if its version is unknown and left to pg_restore. */
export function findArchiveDamage(head: Uint8Array): string | null {
  const [, carriageReturns = ''] = ENCODING_ENTRY.exec(decode(head)) ?? [];
  if (carriageReturns !== '') {
    return 'the archive is damaged: its line feeds were converted, probably by a terminal. Dump the database again without one, for example with docker exec instead of docker exec -t';
  }
  const minor = head[MINOR_VERSION_AT] ?? NEWEST_MINOR_VERSION;
  if (minor < OLDEST_MINOR_VERSION || minor > NEWEST_MINOR_VERSION) return null;
  return readEntryCount(head, minor) > 0
    ? null
    : 'the archive is truncated or damaged: its header lists no contents';
}

const decode = (bytes: Uint8Array): string => String.fromCodePoint(...bytes);

/** Returns NaN if the header is incomplete. */
function readEntryCount(head: Uint8Array, minor: number): number {
  const size = head[INTEGER_SIZE_AT] ?? 0;
  // An integer is a sign byte, followed by the magnitude in little-endian order.
  const readInteger = (at: number): number => {
    if (!(at + size < head.length)) return NaN;
    const magnitude = head
      .subarray(at + 1, at + 1 + size)
      .reduceRight((n, byte) => n * 256 + byte, 0);
    return head[at] === 0 ? magnitude : -magnitude;
  };
  let at = COMPRESSION_AT + (minor >= COMPRESSION_BYTE_MINOR_VERSION ? 1 : 1 + size);
  at += TIMESTAMP_FIELDS * (1 + size);
  for (let index = 0; index < HEADER_STRINGS; index += 1) {
    // A null string has the length -1.
    at += 1 + size + Math.max(readInteger(at), 0);
  }
  return readInteger(at);
}
