/**
 * Parses and renders `backup_manifest`, which lists the contents of a base backup (manual: "Backup
 * Manifest Format").
 */
import { type Lsn, normalizeLsn } from '../postgres/lsn';
import { type BackupWalRange } from '../model/types/backup';
import { type BackupFileEntry } from './file-list';

export interface BackupManifestHead {
  readonly majorVersion: number;
  readonly systemIdentifier: string;
}

/** The first major version whose manifests contain the system identifier. */
const MIN_VERSION_WITH_SYSTEM_IDENTIFIER = 17;

interface RawFile {
  /** The file's path. Absent if the path is not valid UTF-8. */
  readonly Path?: string;
  readonly 'Encoded-Path'?: string;
  readonly Size: number;
  readonly 'Checksum-Algorithm'?: string;
  readonly Checksum?: string;
}

export interface ManifestFile {
  /** Relative to the data directory. */
  readonly path: string;
  readonly bytes: number;
  readonly algorithm: string;
  readonly checksum: string;
}

interface RawWalRange {
  readonly Timeline: number;
  readonly 'Start-LSN': Lsn;
  readonly 'End-LSN': Lsn;
}

/**
 * Parses one line of a manifest, in which PostgreSQL lists one file per line. Returns null unless
 * the line describes a file with a checksum.
 */
export function parseManifestFileLine(line: string): ManifestFile | null {
  if (!/^\{ ?"(Encoded-)?Path":/.test(line)) return null;
  const file = JSON.parse(line.slice(0, line.lastIndexOf('}') + 1)) as RawFile;
  const { Size: bytes, Checksum: checksum, 'Checksum-Algorithm': algorithm } = file;
  const path = file.Path ?? Buffer.from(file['Encoded-Path'] ?? '', 'hex').toString();
  return checksum === undefined || algorithm === undefined
    ? null
    : { path, bytes, algorithm, checksum };
}

/** Merges a backup's WAL ranges. There are several if a standby switched timelines during it. */
export function mergeWalRanges(ranges: readonly BackupWalRange[]): BackupWalRange {
  const sorted = ranges.toSorted((a, b) => a.timeline - b.timeline);
  const [first, last] = [sorted[0], sorted.at(-1)];
  if (first === undefined || last === undefined) {
    throw new Error('the backup manifest contains no WAL range');
  }
  return { ...last, startLsn: first.startLsn };
}

/** Reads the required WAL range of each timeline from the end of a manifest. */
export function parseManifestWalRanges(text: string): readonly BackupWalRange[] {
  const end = text.slice(text.lastIndexOf('"WAL-Ranges"'));
  const list = /^"WAL-Ranges":\s*(\[[^\]]*\])/.exec(end)?.[1];
  if (list === undefined) throw new Error('the backup manifest contains no WAL range');
  return (JSON.parse(list) as readonly RawWalRange[]).map(walOf);
}

/** Renders the text before the first file. The files are separated by a comma and a newline. */
export function renderManifestHead({ majorVersion, systemIdentifier }: BackupManifestHead): string {
  const head =
    majorVersion < MIN_VERSION_WITH_SYSTEM_IDENTIFIER
      ? '"PostgreSQL-Backup-Manifest-Version": 1'
      : // JSON.stringify cannot write a 64-bit integer exactly.
        `"PostgreSQL-Backup-Manifest-Version": 2,\n"System-Identifier": ${systemIdentifier}`;
  return `{ ${head},\n"Files": [\n`;
}

export const renderManifestFile = (
  { path, bytes, sha256 }: BackupFileEntry,
  modifiedAt: Date,
): string =>
  JSON.stringify({
    Path: path,
    Size: bytes,
    'Last-Modified': `${modifiedAt.toISOString().slice(0, 19).replace('T', ' ')} GMT`,
    'Checksum-Algorithm': 'SHA256',
    Checksum: sha256,
  });

/** Renders the text between the last file and the checksum line. */
export function renderManifestTail(wal: readonly BackupWalRange[]): string {
  const ranges = wal.map(({ timeline, startLsn, stopLsn }) =>
    JSON.stringify({ Timeline: timeline, 'Start-LSN': startLsn, 'End-LSN': stopLsn }),
  );
  return `\n],\n"WAL-Ranges": [\n${ranges.join(',\n')}\n],\n`;
}

/**
 * Renders the manifest's final line, which contains the SHA-256 checksum of all preceding lines.
 */
export const renderManifestChecksum = (sha256: string): string =>
  `"Manifest-Checksum": "${sha256}"}\n`;

const walOf = (range: RawWalRange): BackupWalRange => ({
  timeline: range.Timeline,
  startLsn: normalizeLsn(range['Start-LSN']),
  stopLsn: normalizeLsn(range['End-LSN']),
});
