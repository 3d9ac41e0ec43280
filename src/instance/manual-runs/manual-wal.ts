/**
 * pg_rewind removes the marker of a manual promotion, but keeps the segments that it has read (filemap.c,
 * `keepwal_add_entry`). PostgreSQL would later archive them under an ID that the cluster can reuse.
 */
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { parseWalFileName } from '../../core/backups/archive/wal-files';
import { readManualTimeline } from './manual-timeline';

/**
 * Returns a function that removes the files of a manual timeline. It spares those that have been
 * overwritten in the meantime, because they then belong to the upstream's timeline with the same ID.
 */
export async function prepareManualWalRemoval(walDirectory: string): Promise<() => Promise<void>> {
  const timeline = await readManualTimeline(walDirectory);
  if (timeline === null) return () => Promise.resolve();
  const listVersions = async (): Promise<ReadonlyMap<string, bigint>> => {
    const versions = new Map<string, bigint>();
    for (const name of await readdir(walDirectory)) {
      if (parseWalFileName(name)?.timeline !== timeline) continue;
      versions.set(name, (await stat(join(walDirectory, name), { bigint: true })).mtimeNs);
    }
    return versions;
  };
  const before = await listVersions();
  return async () => {
    for (const [name, version] of await listVersions()) {
      if (before.get(name) === version) await rm(join(walDirectory, name));
    }
    await syncDirectory(walDirectory);
  };
}
