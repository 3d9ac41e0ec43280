/** Decides which uploads can be deleted because other objects in the store supersede them. */
import { formatWalFileName, parseWalSegmentName } from '../archive/wal-files';
import { isSegmentInTimelineHistory } from '../archive/lineage-segments';
import { offsetInSegment } from '../../postgres/lsn';
import { hasReached, positionAt } from '../../postgres/position';
import { type OffSiteCoverage, type OffSiteStoreContents } from './coverage';
import { BACKUP_METADATA_PREFIX, BACKUPS_PREFIX, OPEN_SEGMENT_PREFIX } from './items';
import { isUploadReplaced, parseReplacementMarker } from './replacements';
import {
  getUploadContentHash,
  isSameUpload,
  isUploadComplete,
  isUploadReadable,
  type FileUpload,
  type OffSiteStoreIndex,
} from './store-index';
import { type StoredWalFile } from '../archive/stored-files';

export interface ObsoleteUploads {
  readonly runs: readonly FileUpload[];
  /** The upload that replaces the obsolete ones. It must still exist when they are deleted. */
  readonly replacement?: FileUpload;
}

const NONE: ObsoleteUploads = { runs: [] };

/**
 * Finds uploads that are incomplete, damaged or encrypted with an old key, provided that an intact
 * upload of the same content is encrypted with the current key.
 */
export function findSupersededUploads(index: OffSiteStoreIndex, entry: string): ObsoleteUploads {
  const replacement = index.readable(entry);
  if (replacement?.key !== 'current') return NONE;
  const runs = index
    .runs(entry)
    .filter((run) => getUploadContentHash(run) === getUploadContentHash(replacement))
    .filter((run) => !isUploadComplete(run) || run.key === 'old' || run.damagedPart !== null);
  return { runs, replacement };
}

export const listUploadsOfVersion = (
  index: OffSiteStoreIndex,
  { file, hash }: StoredWalFile,
): readonly FileUpload[] =>
  index.runs(formatWalFileName(file)).filter((run) => getUploadContentHash(run) === hash);

/** Finds the uploads of a segment with invalid records, provided that its intact version is stored. */
export function findReplacedInvalidUploads(
  index: OffSiteStoreIndex,
  invalid: StoredWalFile,
  intact: StoredWalFile | undefined,
): ObsoleteUploads {
  if (intact === undefined || intact.hash === invalid.hash) return NONE;
  const replacement = listUploadsOfVersion(index, intact).find(isUploadReadable);
  return replacement === undefined
    ? NONE
    : { runs: listUploadsOfVersion(index, invalid), replacement };
}

/**
 * Finds superseded uploads of an open segment. `own` is this server's current upload. An upload
 * from a previous uploader is kept if it might contain more WAL than `own`.
 */
export function findSupersededOpenSegments(
  { index, segmentBytes, openBytes }: Omit<OffSiteStoreContents, 'backups' | 'described'>,
  entry: string,
  {
    own,
    coverage,
  }: { readonly own: FileUpload | undefined; readonly coverage: OffSiteCoverage | null },
): ObsoleteUploads {
  const name = entry.slice(OPEN_SEGMENT_PREFIX.length);
  const runs = index.runs(entry);
  const complete = index.readable(name);
  if (complete !== undefined) return { runs, replacement: complete };
  const isWithin = (run: FileUpload, bytes: number): boolean =>
    (run.partsAfterGap?.size ?? 0) > 0
      ? isUploadReplaced(run, bytes, index.metadata)
      : run.parts === 0 || (openBytes(run) > 0 && openBytes(run) <= bytes);
  if (own?.item === entry) {
    return {
      runs: runs.filter((run) => !isSameUpload(run, own) && isWithin(run, openBytes(own))),
      replacement: own,
    };
  }
  const segment = parseWalSegmentName(name, segmentBytes);
  if (segment === null || coverage?.obstacle !== null) return NONE;
  // The first segment of a new timeline contains a copy of the parent timeline's WAL up to the
  // switch point, so it supersedes the parent's open segment. An upload that may extend beyond that
  // point can be the only copy of its commits, and is left to retention.
  const { lineage, lsn } = coverage;
  const switchLsn = lineage.history.at(-1)?.endLsn ?? lsn;
  const hasPassedSwitch = !hasReached(positionAt(lineage, switchLsn), positionAt(lineage, lsn), {
    diverged: true,
    unknown: true,
  });
  const isAbandoned =
    segment.timeline < lineage.timeline &&
    !isSegmentInTimelineHistory(segment, lineage, segmentBytes);
  const left = lineage.history.find(({ timeline }) => timeline === segment.timeline);
  if (!isAbandoned || left === undefined || !hasPassedSwitch) return NONE;
  const copiedBytes = Math.max(0, offsetInSegment(left.endLsn, segment.number, segmentBytes));
  return { runs: runs.filter((run) => isWithin(run, copiedBytes)) };
}

/**
 * Finds incomplete backup uploads that can be deleted. An upload qualifies if this server lacks the
 * local copy, and either the backup failed or the store has a newer full backup.
 */
export function findAbandonedBackupUploads(
  { index, backups }: OffSiteStoreContents,
  localIds: readonly string[],
): ObsoleteUploads {
  // The first part and the metadata are uploaded only after the verification.
  const isNeverFinished = (id: string): boolean =>
    index.runs(BACKUP_METADATA_PREFIX + id).length === 0 &&
    index.runs(BACKUPS_PREFIX + id).every(({ parts, last }) => parts === 0 && last === null);
  const runs = [
    ...new Set([...index.listIds(BACKUPS_PREFIX), ...index.listIds(BACKUP_METADATA_PREFIX)]),
  ]
    .filter(
      (id) => !localIds.includes(id) && !index.runs(BACKUPS_PREFIX + id).some(isUploadComplete),
    )
    .filter(
      (id) =>
        isNeverFinished(id) || backups.some((backup) => backup.parent === null && backup.id > id),
    )
    .flatMap((id) => [
      ...index.runs(BACKUPS_PREFIX + id),
      ...index.runs(BACKUP_METADATA_PREFIX + id),
    ]);
  return { runs };
}

/**
 * Finds the `replaced/…` marker objects that are no longer needed. Each marker refers to a damaged
 * upload, and becomes obsolete when that upload is deleted.
 */
export function findUnusedReplacementMarkers(index: OffSiteStoreIndex): ObsoleteUploads {
  const unused = [...index.metadata].filter((entry) => {
    const run = parseReplacementMarker(entry);
    return run !== null && index.find(run.item, run.id) === undefined;
  });
  return { runs: unused.flatMap((entry) => index.runs(entry)) };
}
