/** Lists the files of a backup with their sizes and checksums. */
import { readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { runProgram } from '../../adapters/postgres/programs';
import { forEachInSlices } from '../../adapters/slices';
import { OperatingError } from '../../core/base/errors';
import { type BackupFileEntry, type BackupFileList } from '../../core/backups/file-list';

/**
 * The number of files per `openssl` call, chosen to stay within the command-line length limit.
 */
export const HASH_BATCH_SIZE = 500;
/** A leading backslash means that the file name is escaped. */
const CHECKSUM_LINE = /^\\?([0-9a-f]{64}) \*/gm;

/**
 * Lists all files in a directory. Files in `known` are not hashed again: their SHA-256 was computed
 * from the source file, so it describes what the copy should contain.
 */
export async function listFilesWithChecksums(
  folder: string,
  known: ReadonlyMap<string, BackupFileEntry>,
  signal: AbortSignal,
): Promise<BackupFileList> {
  const tree: DirectoryTree = { directories: [], files: [] };
  await walk(folder, '', tree);
  const { directories, files } = tree;
  const unknown: string[] = [];
  await forEachInSlices(files, (path) => {
    if (!known.has(path)) unknown.push(path);
  });
  const hashed = await hashFiles(folder, unknown, signal);
  const entries: BackupFileEntry[] = [];
  await forEachInSlices(files, (path) => {
    const entry = known.get(path) ?? hashed.get(path);
    if (entry !== undefined) entries.push(entry);
  });
  return { directories, files: entries };
}

/** Hashes files in child processes, so that the instance manager stays responsive. */
export async function hashFiles(
  folder: string,
  paths: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, BackupFileEntry>> {
  const hashed = new Map<string, BackupFileEntry>();
  for (let at = 0; at < paths.length; at += HASH_BATCH_SIZE) {
    signal.throwIfAborted();
    const batch = paths.slice(at, at + HASH_BATCH_SIZE);
    // OpenSSL uses the CPU's SHA instructions. Debian 12's sha256sum does not, and is four times
    // slower.
    const command = ['dgst', '-sha256', '-r', ...batch.map((path) => resolve(folder, path))];
    const output = await runProgram('openssl', command, { binDirectory: '', signal });
    const sums = Array.from(output.matchAll(CHECKSUM_LINE), ([, sum]) => sum);
    if (sums.length !== batch.length) {
      throw new Error(`openssl returned ${sums.length} checksums for ${batch.length} files`);
    }
    for (const [index, path] of batch.entries()) {
      const { size: bytes } = await stat(join(folder, path));
      hashed.set(path, { path, bytes, sha256: sums[index] ?? '' });
    }
  }
  return hashed;
}

interface DirectoryTree {
  readonly directories: string[];
  readonly files: string[];
}

/** Lists the tree in sorted order. Rejects symlinks, because a backup must be self-contained. */
async function walk(folder: string, subdirectory: string, tree: DirectoryTree): Promise<void> {
  const entries = await readdir(join(folder, subdirectory), { withFileTypes: true });
  for (const entry of entries.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    const path = subdirectory === '' ? entry.name : `${subdirectory}/${entry.name}`;
    if (entry.isDirectory()) {
      tree.directories.push(path);
      await walk(folder, path, tree);
    } else if (entry.isFile()) tree.files.push(path);
    else {
      const message = `could not back up ${join(folder, path)}: not a regular file or directory`;
      throw new OperatingError('refused', 'StrangeFile', message);
    }
  }
}
