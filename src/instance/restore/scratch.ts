/**
 * Manages temporary copies. Each has its own folder under a dedicated parent, so everything under
 * that parent can be deleted after a crash.
 */
import { lstat, mkdir, readdir, realpath, rm } from 'node:fs/promises';
import { join, sep } from 'node:path';
import { ifMissing } from '../../adapters/files/missing';
import { readText } from '../../adapters/postgres/durable-files';
import { killProcessesIn } from '../../adapters/postgres/processes';
import { OperatingError } from '../../core/errors';

const DATA = 'pgdata';

export interface Scratch {
  readonly folder: string;
  /** The path for the copy. The directory does not exist yet. */
  readonly dataDirectory: string;
}

/** Creates an empty scratch folder, replacing any existing one of the same name. */
export async function openScratch(parent: string, name: string): Promise<Scratch> {
  const folder = join(parent, name);
  await removeScratch({ folder, dataDirectory: join(folder, DATA) });
  await mkdir(folder, { recursive: true, mode: 0o700 });
  return { folder, dataDirectory: join(folder, DATA) };
}

/** Kills any processes that use the copy, and deletes it. */
export async function removeScratch({ folder, dataDirectory }: Scratch): Promise<void> {
  await killProcessesIn(dataDirectory);
  await rm(folder, { recursive: true, force: true });
}

/** Deletes all copies. Called when the instance manager starts. */
export async function clearScratch(parent: string): Promise<void> {
  for (const name of await readdir(parent).catch(ifMissing([]))) {
    const folder = join(parent, name);
    await removeScratch({ folder, dataDirectory: join(folder, DATA) });
  }
}

/**
 * Rejects a copy that refers to files outside itself, because PostgreSQL could overwrite the
 * original server's files. Checks symlinks and `tablespace_map`, which is applied at startup
 * (manual: "Backing Up the Data Directory").
 */
export async function refuseForeignFiles(dataDirectory: string): Promise<void> {
  const own = await realpath(dataDirectory);
  const tablespaces = join(own, 'pg_tblspc');
  const names = await readdir(tablespaces).catch(ifMissing([]));
  const foreign: string[] = [];
  for (const path of [join(own, 'pg_wal'), ...names.map((name) => join(tablespaces, name))]) {
    if (!(await lstat(path)).isSymbolicLink()) continue;
    const target = await realpath(path).catch(ifMissing('nowhere'));
    if (!target.startsWith(own + sep)) foreign.push(`${path.slice(own.length + 1)} → ${target}`);
  }
  const map = ((await readText(join(own, 'tablespace_map'))) ?? '').trim();
  if (map !== '') foreign.push(`tablespace_map: ${map.replaceAll('\n', ', ')}`);
  if (foreign.length === 0) return;
  const message =
    `could not start the restored copy: it refers to paths outside its data directory (${foreign.join('; ')}), ` +
    'which the original server may be using';
  throw new OperatingError('refused', 'ForeignFiles', message);
}
