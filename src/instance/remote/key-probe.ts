/**
 * Determines the encryption key of uploads whose ID does not identify a configured key. Such
 * uploads were written by pgswarm 0.2.0, or with a key that has since been removed.
 */
import { isMarkerObject, OPEN_SEGMENT_PREFIX } from '../../core/remote/items';
import { type UploadPart } from '../../core/remote/parts';
import {
  isUploadComplete,
  getUploadPart,
  type EncryptionKeyState,
  type FileUpload,
  type OffSiteStoreIndex,
} from '../../core/remote/store-index';
import { type WorkerRunContext } from '../workers/worker';
import { forEachWithYield } from './pacing';

type Probe = (part: UploadPart) => Promise<EncryptionKeyState>;

/**
 * WAL segments are grouped by a name prefix of this length. A group covers 64 GB of WAL (sixteen
 * archive directories) on one timeline.
 */
const GROUP_NAME_LENGTH = 15;

export async function detectEncryptionKeys(
  index: OffSiteStoreIndex,
  probe: Probe,
  work: WorkerRunContext,
): Promise<void> {
  const groups = new Map<string, FileUpload[]>();
  await forEachWithYield(index.entries(), work, (entry) => {
    if (entry.startsWith(OPEN_SEGMENT_PREFIX) || isMarkerObject(entry)) return;
    for (const run of index.runs(entry)) {
      if (run.key !== null || !isUploadComplete(run)) continue;
      const isSampled = /^[0-9A-F]{24}$/.test(entry);
      const name = isSampled ? entry.slice(0, GROUP_NAME_LENGTH) : `${entry}/${run.id}`;
      const group = groups.get(name) ?? [];
      group.push(run);
      groups.set(name, group);
    }
  });
  for (const group of groups.values()) {
    await bisect(
      group.toSorted((a, b) => (a.item < b.item ? -1 : 1)),
      probe,
    );
  }
}

/**
 * Determines each segment's encryption key by bisection, to avoid downloading every segment.
 * Segments are uploaded in order, so if two use the same key, all segments between them are assumed
 * to use it too.
 */
async function bisect(runs: readonly FileUpload[], probe: Probe): Promise<void> {
  const [first, last] = [runs[0], runs.at(-1)];
  if (first === undefined || last === undefined) return;
  first.key ??= await keyOf(first, probe);
  last.key ??= await keyOf(last, probe);
  if (first.key === last.key) {
    for (const run of runs) run.key = first.key;
  } else if (runs.length > 2) {
    const middle = runs.length >> 1;
    await bisect(runs.slice(0, middle + 1), probe);
    await bisect(runs.slice(middle), probe);
  }
}

/**
 * Determines an upload's encryption key. The first and last parts may use different keys, because
 * pgswarm 0.2.0 could resume an upload after a key change.
 */
async function keyOf(run: FileUpload, probe: Probe): Promise<EncryptionKeyState> {
  const first = await probe(getUploadPart(run, 0));
  if (run.parts === 1 || first === 'unreadable') return first;
  const last = await probe(getUploadPart(run, run.parts - 1));
  return last === 'current' ? first : last;
}
