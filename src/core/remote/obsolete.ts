/** Decides which uploads can be deleted because other objects in the store supersede them. */
import { parseSegment } from '../archive/wal-files';
import { belongs } from '../archive/way';
import { compareLsn } from '../postgres/lsn';
import { type Coverage, type StoreContents } from './coverage';
import { ABOUT, BACKUPS, OPEN } from './items';
import { parseReplacement } from './replacements';
import { hashOf, isComplete, type Run, type StoreIndex } from './store-index';

export interface Obsolete {
  readonly runs: readonly Run[];
  /** The superseding upload, which must still exist when the obsolete uploads are deleted. */
  readonly replacement?: Run;
}

const NONE: Obsolete = { runs: [] };

/**
 * Finds uploads that are incomplete, damaged or encrypted with an old key, provided that the same
 * content is stored under the current key.
 */
export function replacedRuns(index: StoreIndex, entry: string): Obsolete {
  const replacement = index.readable(entry);
  if (replacement?.key !== 'current') return NONE;
  const runs = index
    .runs(entry)
    .filter((run) => hashOf(run) === hashOf(replacement))
    .filter((run) => !isComplete(run) || run.key === 'old' || run.damagedPart !== null);
  return { runs, replacement };
}

/**
 * Finds superseded uploads of an open segment. `own` is the upload to which this server appends. A
 * previous uploader's copy is kept while it may contain more WAL.
 */
export function replacedOpenRuns(
  { index, segmentBytes, openBytes }: StoreContents,
  entry: string,
  { own, coverage }: { readonly own: Run | undefined; readonly coverage: Coverage | null },
): Obsolete {
  const name = entry.slice(OPEN.length);
  const runs = index.runs(entry);
  const complete = index.readable(name);
  if (complete !== undefined) return { runs, replacement: complete };
  if (own?.item === entry) {
    const isContained = (run: Run): boolean =>
      run.parts === 0 || (openBytes(run) > 0 && openBytes(run) <= openBytes(own));
    return { runs: runs.filter((run) => run !== own && isContained(run)), replacement: own };
  }
  const segment = parseSegment(name, segmentBytes);
  if (segment === null || coverage?.obstacle !== null) return NONE;
  // The first segment of a new timeline repeats the WAL of its parent up to the switch point.
  const { lineage, lsn } = coverage;
  const switchLsn = lineage.history.at(-1)?.endLsn ?? lsn;
  const isAbandoned =
    segment.timeline < lineage.timeline && !belongs(segment, lineage, segmentBytes);
  return isAbandoned && compareLsn(lsn, switchLsn) > 0 ? { runs } : NONE;
}

/** Parts of incomplete backups that this server cannot complete and a newer backup supersedes. */
export function abandonedBackups(
  { index, backups }: StoreContents,
  localIds: readonly string[],
): Obsolete {
  const runs = [...new Set([...index.idsIn(BACKUPS), ...index.idsIn(ABOUT)])]
    .filter((id) => !localIds.includes(id) && !index.runs(BACKUPS + id).some(isComplete))
    .filter((id) => backups.some((backup) => backup.parent === null && backup.id > id))
    .flatMap((id) => [...index.runs(BACKUPS + id), ...index.runs(ABOUT + id)]);
  return { runs };
}

/** Finds replacement markers that refer to a damaged upload that has since been deleted. */
export function unusedMarkers(index: StoreIndex): Obsolete {
  const unused = [...index.metadata].filter((entry) => {
    const run = parseReplacement(entry);
    return run !== null && index.find(run.item, run.id) === undefined;
  });
  return { runs: unused.flatMap((entry) => index.runs(entry)) };
}
