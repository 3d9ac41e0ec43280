/**
 * Parses and renders `backup_manifest`, which lists the contents of a base backup (manual: "Backup
 * Manifest Format").
 */
import { compareLsn, type Lsn } from '../postgres/lsn';
import { type BackupWalRange } from './backup';
import { type BackupFileEntry } from './file-list';

export interface BackupManifest {
  readonly wal: BackupWalRange;
  /**
   * The files in the backup, with paths relative to the data directory. WAL files and the manifest
   * itself are not listed.
   */
  readonly files: readonly BackupFileEntry[];
}

/** The data needed to write a manifest for a backup that pgswarm creates itself. */
export interface BackupManifestContent {
  readonly majorVersion: number;
  readonly systemIdentifier: string;
  /** The files in the backup, with paths relative to the data directory. */
  readonly files: readonly (BackupFileEntry & { readonly modifiedAt: Date })[];
  readonly wal: readonly BackupWalRange[];
}

/** The first major version whose manifests contain the system identifier. */
const MIN_VERSION_WITH_SYSTEM_IDENTIFIER = 17;

interface RawManifest {
  readonly Files?: readonly {
    /** The file's path. Absent if the path is not valid UTF-8. */
    readonly Path?: string;
    readonly Size: number;
    readonly 'Checksum-Algorithm'?: string;
    readonly Checksum?: string;
  }[];
  readonly 'WAL-Ranges'?: readonly {
    readonly Timeline: number;
    readonly 'Start-LSN': Lsn;
    readonly 'End-LSN': Lsn;
  }[];
}

/** Parses a backup manifest. Throws if it is invalid. */
export function parseBackupManifest(text: string): BackupManifest {
  const { Files: files = [], 'WAL-Ranges': ranges = [] } = JSON.parse(text) as RawManifest;
  const [first, ...others] = ranges;
  if (first === undefined) throw new Error('the backup manifest contains no WAL range');
  // Merge the WAL ranges. A manifest has more than one if a standby switched timelines during the
  // backup.
  const wal = others.reduce<BackupWalRange>((all, range) => join(all, walOf(range)), walOf(first));
  return {
    wal,
    files: files.flatMap(({ Path: path, Size: bytes, Checksum: sha256, ...rest }) =>
      path === undefined || sha256 === undefined || rest['Checksum-Algorithm'] !== 'SHA256'
        ? []
        : [{ path, bytes, sha256 }],
    ),
  };
}

/** Reads the required WAL range of each timeline from the end of a manifest. */
export function parseManifestWalRanges(text: string): readonly BackupWalRange[] {
  const end = text.slice(text.lastIndexOf('"WAL-Ranges"'));
  const list = /^"WAL-Ranges":\s*(\[[^\]]*\])/.exec(end)?.[1];
  if (list === undefined) throw new Error('the backup manifest contains no WAL range');
  return (JSON.parse(list) as NonNullable<RawManifest['WAL-Ranges']>).map(walOf);
}

/**
 * Renders everything except the final checksum line, which `renderManifestChecksum` produces (manual: "Backup
 * Manifest Format").
 */
export function renderBackupManifest(content: BackupManifestContent): string {
  const { majorVersion, systemIdentifier, files, wal } = content;
  const head =
    majorVersion < MIN_VERSION_WITH_SYSTEM_IDENTIFIER
      ? '"PostgreSQL-Backup-Manifest-Version": 1'
      : // JSON.stringify cannot write a 64-bit integer exactly.
        `"PostgreSQL-Backup-Manifest-Version": 2,\n"System-Identifier": ${systemIdentifier}`;
  const lines = files.map(({ path, bytes, sha256, modifiedAt }) =>
    JSON.stringify({
      Path: path,
      Size: bytes,
      'Last-Modified': `${modifiedAt.toISOString().slice(0, 19).replace('T', ' ')} GMT`,
      'Checksum-Algorithm': 'SHA256',
      Checksum: sha256,
    }),
  );
  const ranges = wal.map(({ timeline, startLsn, stopLsn }) =>
    JSON.stringify({ Timeline: timeline, 'Start-LSN': startLsn, 'End-LSN': stopLsn }),
  );
  const list = (rows: readonly string[]): string => `[\n${rows.join(',\n')}\n]`;
  return `{ ${head},\n"Files": ${list(lines)},\n"WAL-Ranges": ${list(ranges)},\n`;
}

/**
 * Renders the manifest's final line, which contains the SHA-256 checksum of all preceding lines.
 */
export const renderManifestChecksum = (sha256: string): string =>
  `"Manifest-Checksum": "${sha256}"}\n`;

const walOf = (range: NonNullable<RawManifest['WAL-Ranges']>[number]): BackupWalRange => ({
  timeline: range.Timeline,
  startLsn: range['Start-LSN'],
  stopLsn: range['End-LSN'],
});

const join = (a: BackupWalRange, b: BackupWalRange): BackupWalRange => ({
  timeline: Math.max(a.timeline, b.timeline),
  startLsn: compareLsn(a.startLsn, b.startLsn) <= 0 ? a.startLsn : b.startLsn,
  stopLsn: compareLsn(a.stopLsn, b.stopLsn) >= 0 ? a.stopLsn : b.stopLsn,
});
