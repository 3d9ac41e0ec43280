/**
 * Determines which files a snapshot excludes and which WAL it needs. A snapshot is a copy of a
 * running server's data directory (manual: "Making a Base Backup Using the Low-Level API").
 */
import { type Lsn, normalizeLsn } from '../postgres/lsn';
import { along } from '../postgres/position';
import { timelineRanges, type TimelineHistory } from '../postgres/timelines';
import { type BackupWalRange } from '../model/types/backup';

/**
 * Directories that are created in the snapshot without their contents. WAL is copied later, once
 * the required range is known.
 */
const EMPTY_DIRECTORIES = [
  'pg_wal',
  'pg_replslot',
  'pg_dynshmem',
  'pg_notify',
  'pg_serial',
  'pg_snapshots',
  'pg_stat_tmp',
  'pg_subtrans',
];
/**
 * Files that are excluded from snapshots. An existing label or manifest in the data directory
 * describes the backup from which the server was created, and does not apply to the new snapshot.
 */
const EXCLUDED_FILES = [
  'postmaster.pid',
  'postmaster.opts',
  'backup_label',
  'tablespace_map',
  'backup_manifest',
  'postgresql.auto.conf.tmp',
  'current_logfiles.tmp',
];
/** Temporary files, temporary relations, and the relation cache file, which would be stale. */
const TEMPORARY = /^(pgsql_tmp|pg_internal\.init|t\d+_\d+(_[a-z]+)?(\.\d+)?$)/;

/** Whether a path relative to the data directory is excluded. The list matches basebackup.c. */
export function isExcludedFromSnapshot(path: string): boolean {
  const names = path.split('/');
  const [first = '', ...inner] = names;
  if (inner.length > 0 && EMPTY_DIRECTORIES.includes(first)) return true;
  return EXCLUDED_FILES.includes(path) || TEMPORARY.test(names.at(-1) ?? '');
}

/** The WAL position at which recovery from a snapshot starts. */
export type BackupStartPosition = Pick<BackupWalRange, 'timeline' | 'startLsn'>;

/**
 * Reads the start position from `backup_label`. Returns null if the label does not contain a start
 * position.
 */
export function parseBackupLabel(text: string): BackupStartPosition | null {
  const startLsn = /^START WAL LOCATION: ([0-9A-F]+\/[0-9A-F]+) /m.exec(text)?.[1];
  const timeline = /^START TIMELINE: (\d+)$/m.exec(text)?.[1];
  if (startLsn === undefined || timeline === undefined) return null;
  return { timeline: Number(timeline), startLsn: normalizeLsn(startLsn) };
}

/**
 * Returns the WAL needed to make a snapshot consistent, oldest first. There is one range per
 * timeline, because a standby can switch timelines while the files are being copied. Returns null
 * if the timeline history does not contain the timeline on which the snapshot started.
 */
export function computeSnapshotWalRanges(
  { timeline, startLsn }: BackupStartPosition,
  stopLsn: Lsn,
  lineage: TimelineHistory,
): readonly BackupWalRange[] | null {
  const ranges = timelineRanges(lineage);
  const first = ranges.findIndex((timelineRange) => timelineRange.timeline === timeline);
  if (first < 0) return null;
  return ranges
    .slice(first)
    .map((range, index) => ({
      timeline: range.timeline,
      startLsn: index === 0 ? startLsn : range.fromLsn,
      stopLsn: along(range).earliest(range.endLsn ?? stopLsn, stopLsn),
    }))
    .filter(
      (range, index) => index === 0 || along(range).compare(range.startLsn, range.stopLsn) < 0,
    );
}
