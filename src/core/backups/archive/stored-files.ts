/**
 * Archived files are named `<file>-<hash>[.zst|.lz4|.gz]`, where the hash is a prefix of the
 * SHA-256 of the uncompressed content. A file can therefore be verified against its name, and
 * identical content has the same name on every server.
 */
import { type Compression } from '../../model/spec/spec';
import { parseWalFileName, formatWalFileName, type WalFile } from './wal-files';

export type { Compression };

export interface StoredWalFile {
  readonly file: WalFile;
  /**
   * The first 32 characters of the uncompressed content's hex-encoded SHA-256 hash, in lowercase.
   */
  readonly hash: string;
  readonly compression: Compression;
}

const EXTENSIONS: Readonly<Record<Compression, string>> = {
  none: '',
  gzip: '.gz',
  lz4: '.lz4',
  zstd: '.zst',
};

export const COMPRESSIONS = Object.keys(EXTENSIONS) as Compression[];
export const HISTORY_SUBDIRECTORY = 'histories';
export const HASH_DIGITS = 32;
const FORM = /^([0-9A-Za-z.]+)-([0-9a-f]{32})(|\.[a-z0-9]+)$/;

/** Truncates a hex-encoded SHA-256 hash for use in a file name. */
export const truncateFileHash = (sha256: string): string =>
  sha256.slice(0, HASH_DIGITS).toLowerCase();

/** Parses an archive file name. Returns null if the name is invalid. */
export function parseStoredWalFileName(name: string): StoredWalFile | null {
  const [, fileName = '', hash, ending] = FORM.exec(name) ?? [];
  const compression = COMPRESSIONS.find((each) => EXTENSIONS[each] === ending);
  const file = parseWalFileName(fileName);
  if (file === null || hash === undefined || compression === undefined) return null;
  return { file, hash, compression };
}

/** The inverse of `parseStoredWalFileName`. */
export const formatStoredWalFileName = ({ file, hash, compression }: StoredWalFile): string =>
  `${formatWalFileName(file)}-${hash}${EXTENSIONS[compression]}`;

/**
 * Returns the subdirectory of `wal/` in which a file is stored. Segments are grouped by the first
 * 16 digits of their names to keep directory listings short. Each group holds 4 GB of WAL from one
 * timeline, which is 256 segments of the default size.
 */
export const walSubdirectory = (file: WalFile): string =>
  file.kind === 'history' ? HISTORY_SUBDIRECTORY : file.segment.slice(0, 16);
