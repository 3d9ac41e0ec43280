/**
 * Determines the encryption key of uploads whose ID does not identify a configured key. Such
 * uploads were written by pgswarm 0.2.0, or with a key that has since been removed.
 */
import { isMarkerObject, OPEN_SEGMENT_PREFIX } from '../../core/backups/off-site/items';
import { type UploadPart } from '../../core/backups/off-site/parts';
import {
  isUploadComplete,
  getUploadPart,
  type EncryptionKeyState,
  type FileUpload,
  type OffSiteStoreIndex,
} from '../../core/backups/off-site/store-index';
import { type WorkerRunContext } from '../workers/worker';
import { yieldPeriodically } from './pacing';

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
  let group: { name: string; runs: FileUpload[] } = { name: '', runs: [] };
  let steps = 0;
  // The entries are sorted, so only one group is in memory at a time.
  for (const entry of index.entries()) {
    await yieldPeriodically(++steps, work);
    if (entry.startsWith(OPEN_SEGMENT_PREFIX) || isMarkerObject(entry)) continue;
    for (const run of index.runs(entry)) {
      if (run.key !== null || !isUploadComplete(run)) continue;
      if (!/^[0-9A-F]{24}$/.test(entry)) {
        index.setKey(run, await keyOf(run, probe));
        continue;
      }
      const name = entry.slice(0, GROUP_NAME_LENGTH);
      if (name !== group.name) {
        await bisect(group.runs, index, probe);
        group = { name, runs: [] };
      }
      group.runs.push(run);
    }
  }
  await bisect(group.runs, index, probe);
}

/**
 * Determines each segment's encryption key by bisection, to avoid downloading every segment.
 * Segments are uploaded in order, so if two use the same key, all segments between them are assumed
 * to use it too.
 */
async function bisect(
  runs: readonly FileUpload[],
  index: OffSiteStoreIndex,
  probe: Probe,
): Promise<void> {
  const [first, last] = [runs[0], runs.at(-1)];
  if (first === undefined || last === undefined) return;
  const detect = async (run: FileUpload): Promise<EncryptionKeyState> => {
    const key = index.find(run.item, run.id)?.key ?? (await keyOf(run, probe));
    index.setKey(run, key);
    return key;
  };
  const key = await detect(first);
  if (key === (await detect(last))) {
    for (const run of runs) index.setKey(run, key);
  } else if (runs.length > 2) {
    const middle = runs.length >> 1;
    await bisect(runs.slice(0, middle + 1), index, probe);
    await bisect(runs.slice(middle), index, probe);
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
