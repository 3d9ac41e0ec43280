/** The archives of a base backup in tar format (manual: "pg_basebackup"). */

export interface TarArchive {
  /** Where the members belong, relative to the data directory. Empty, or ends with a slash. */
  readonly directory: string;
  /** A command that turns the file into a plain tar stream. */
  readonly decompressor: readonly [string, ...string[]];
}

export const WAL_ARCHIVE_DIRECTORY = 'pg_wal/';
const PROGRAMS: Readonly<Record<string, string>> = { zst: 'zstd', lz4: 'lz4', gz: 'gzip' };

export function parseTarArchiveName(name: string): TarArchive | null {
  const [, stem, suffix = ''] = /^(base|pg_wal|\d+)\.tar(?:\.(zst|lz4|gz))?$/.exec(name) ?? [];
  if (stem === undefined) return null;
  const program = PROGRAMS[suffix];
  return {
    directory: { base: '', pg_wal: WAL_ARCHIVE_DIRECTORY }[stem] ?? `pg_tblspc/${stem}/`,
    decompressor: program === undefined ? ['cat'] : [program, '-dc'],
  };
}

/** Like `parseTarArchiveName`, for a path relative to the backup's directory. */
export const parseTarArchivePath = (path: string): TarArchive | null =>
  path.startsWith('data/') ? parseTarArchiveName(path.slice('data/'.length)) : null;
