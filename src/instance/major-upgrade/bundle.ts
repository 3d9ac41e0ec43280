/**
 * The bundle is a tar archive of everything that pg_upgrade created instead of linking. With it, a
 * standby builds the same upgraded data directory from its own relation files.
 */
import { createReadStream } from 'node:fs';
import { link, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Readable } from 'node:stream';
import { forEachConcurrently } from '../../adapters/concurrently';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { runProgram } from '../../adapters/postgres/programs';
import { UPGRADE_FILE_NAMES } from '../../core/migration/major-upgrade/journal';
import {
  divideUpgradedEntries,
  planStandbyLinks,
  type UpgradedEntry,
} from '../../core/migration/major-upgrade/relation-files';
import { syncFile } from '../../adapters/postgres/durable-files';
import { UPGRADE_JOURNAL } from '../../adapters/stored/major-upgrade';

/** Lists the linked relations. It exists in a data directory only during packing and unpacking. */
const RELATIONS_FILE = 'pgswarm-relations.json';
const PACKING_LIST_FILE = 'pgswarm-packing-list';
/** zstd's checksum reveals a bundle that the disk or the network has damaged. */
const COMPRESSION = '--use-compress-program=zstd -1 --check';

export const bundlePath = (volume: string): string => join(volume, UPGRADE_FILE_NAMES.bundle);

/** Lists a data directory with its tablespaces. A directory precedes its contents. */
export async function listEntries(
  directory: string,
  signal: AbortSignal,
): Promise<readonly UpgradedEntry[]> {
  const options = ['-ignore_readdir_race', '-mindepth', '1', '-printf', '%y%n %P\\0'];
  const text = await runProgram('find', ['-L', directory, ...options], {
    binDirectory: '',
    signal,
  });
  return text
    .split('\0')
    .slice(0, -1)
    .map((line) => ({
      path: line.slice(line.indexOf(' ') + 1),
      isLinked: line.startsWith('f') && !line.startsWith('f1 '),
    }));
}

/** `upgraded` must contain its tablespaces, and must not have been started since pg_upgrade. */
export async function packBundle(
  upgraded: string,
  bundle: string,
  signal: AbortSignal,
): Promise<void> {
  const { copied, relations } = divideUpgradedEntries(await listEntries(upgraded, signal));
  const list = join(upgraded, PACKING_LIST_FILE);
  await writeFile(join(upgraded, RELATIONS_FILE), JSON.stringify(relations));
  await writeFile(list, [...copied, RELATIONS_FILE].join('\0'));
  await writeFile(bundle, '', { mode: 0o600 });
  const contents = ['-C', upgraded, '--no-recursion', '--null', '--files-from', list];
  await runProgram('tar', ['-cf', bundle, COMPRESSION, ...contents], { binDirectory: '', signal });
  await syncFile(bundle);
  for (const name of [RELATIONS_FILE, PACKING_LIST_FILE]) await rm(join(upgraded, name));
}

/** Fills and syncs the empty directory `next`. The stopped directory `old` is not changed. */
export async function linkFromBundle(
  bundle: string,
  { old, next }: { readonly old: string; readonly next: string },
  signal: AbortSignal,
): Promise<void> {
  const options = { binDirectory: '', signal };
  await runProgram('tar', ['-xf', bundle, COMPRESSION, '-C', next], options);
  const relations = JSON.parse(await readFile(join(next, RELATIONS_FILE), 'utf8')) as string[];
  await rm(join(next, RELATIONS_FILE));
  const own = (await listEntries(old, signal)).map(({ path }) => path);
  await forEachConcurrently(planStandbyLinks(own, relations), ({ from, to }) =>
    link(join(old, from), join(next, to)),
  );
  await runProgram('sync', ['--file-system', next], options);
}

/** Returns null unless this volume has the bundle of that attempt. */
export async function openBundle(
  volume: string,
  id: string,
): Promise<{ readonly bytes: number; readonly stream: Readable } | null> {
  if ((await UPGRADE_JOURNAL.read(volume))?.conversion?.id !== id) return null;
  const found = await stat(bundlePath(volume)).catch(fallbackIfNotFound(null));
  return found === null
    ? null
    : { bytes: found.size, stream: createReadStream(bundlePath(volume)) };
}
