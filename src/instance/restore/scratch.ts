/**
 * Manages temporary copies of the database. Each copy has its own directory under a dedicated
 * parent, so everything under that parent can be deleted after a crash.
 */
import { lstat, mkdir, readdir, realpath } from 'node:fs/promises';
import { join, sep } from 'node:path';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';
import { killLeftoverProcesses } from '../../adapters/postgres/processes';
import { OperatingError } from '../../core/base/errors';

const DATA = 'pgdata';

export interface ScratchDirectory {
  readonly folder: string;
  /** The path for the copy. The directory does not exist yet. */
  readonly dataDirectory: string;
}

/** Creates an empty scratch directory, replacing any existing directory with the same name. */
export async function createScratchDirectory(
  parent: string,
  name: string,
): Promise<ScratchDirectory> {
  const folder = join(parent, name);
  await removeScratchDirectory({ folder, dataDirectory: join(folder, DATA) });
  await mkdir(folder, { recursive: true, mode: 0o700 });
  return { folder, dataDirectory: join(folder, DATA) };
}

/** Kills any processes that use the copy, and deletes it. */
export async function removeScratchDirectory({
  folder,
  dataDirectory,
}: ScratchDirectory): Promise<void> {
  await killLeftoverProcesses(dataDirectory);
  await removeLargeTree(folder);
}

/** Deletes all copies. Called when the instance manager starts. */
export async function clearScratchDirectories(parent: string): Promise<void> {
  for (const name of await readdir(parent).catch(fallbackIfNotFound([]))) {
    const folder = join(parent, name);
    await removeScratchDirectory({ folder, dataDirectory: join(folder, DATA) });
  }
}

/**
 * Rejects a copy that refers to files outside itself, because PostgreSQL could overwrite the
 * original server's files. Checks symlinks and `tablespace_map`, which is applied at startup
 * (manual: "Backing Up the Data Directory").
 */
export async function assertNoExternalPaths(dataDirectory: string): Promise<void> {
  const own = await realpath(dataDirectory);
  const tablespaces = join(own, 'pg_tblspc');
  const names = await readdir(tablespaces).catch(fallbackIfNotFound([]));
  const foreign: string[] = [];
  for (const path of [join(own, 'pg_wal'), ...names.map((name) => join(tablespaces, name))]) {
    if (!(await lstat(path)).isSymbolicLink()) continue;
    const target = await realpath(path).catch(fallbackIfNotFound('nowhere'));
    if (!target.startsWith(own + sep)) foreign.push(`${path.slice(own.length + 1)} → ${target}`);
  }
  const map = ((await readTextFileIfExists(join(own, 'tablespace_map'))) ?? '').trim();
  if (map !== '') foreign.push(`tablespace_map: ${map.replaceAll('\n', ', ')}`);
  if (foreign.length === 0) return;
  const message =
    `could not start the restored copy: it refers to paths outside its data directory (${foreign.join('; ')}), ` +
    'which the original server may be using';
  throw new OperatingError('refused', 'ForeignFiles', message);
}
