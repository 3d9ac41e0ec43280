/**
 * Copies an idle data directory. A frozen server may write briefly when it resumes, so the files
 * are compared before and after, and the copy is repeated if they changed. GNU tools are used for
 * speed, because there are thousands of files and clients are waiting.
 */
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { removeLargeTree } from '../../adapters/files/remove-tree';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { runProgram } from '../../adapters/postgres/programs';
import { OperatingError } from '../../core/base/errors';

export interface QuiescedCopyOptions {
  readonly from: string;
  /** The destination directory, which must be empty. */
  readonly to: string;
  readonly signal: AbortSignal;
  readonly onProgress: (message: string) => void;
}

const ATTEMPTS_MAX = 20;
/**
 * How long the directory must remain unchanged before it is copied. This exceeds the file system's
 * timestamp granularity, so that any later write changes the mtime.
 */
const TICK_MS = 50;
/** Runtime files from the previous postmaster, which are excluded from the copy. */
const LEFT_OUT = ['postmaster.pid', 'postmaster.opts'];
const TABLESPACE = /^l .* (pg_tblspc\/\d+)$/m;
const MEGABYTE = 1024 ** 2;

export async function copyQuiescedDataDirectory({
  from,
  to,
  signal,
  onProgress,
}: QuiescedCopyOptions): Promise<void> {
  if ((await stat(from).catch(fallbackIfNotFound(null))) === null) {
    const text = `could not copy the data directory: ${from} does not exist. Check that the shared storage is mounted on this node.`;
    throw new OperatingError('transient', 'SharedDataMissing', text);
  }
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
    const before = await waitForStableListing(from, signal);
    onProgress(
      `copying the data directory (${String(Math.round(sizeOf(before).bytes / MEGABYTE))} MB)`,
    );
    // Use reflinks if the file system supports them (ioctl_ficlone(2)).
    const copied = await run('cp', ['--archive', '--reflink=auto', `${from}/.`, to], signal).then(
      () => true,
      (error: unknown) => {
        signal.throwIfAborted();
        return error;
      },
    );
    const isSame = (await listDirectory(from, signal)) === before;
    if (copied === true && isSame) {
      for (const name of LEFT_OUT) await rm(join(to, name), { force: true });
      return;
    }
    if (isSame) throw copied;
    for (const name of await readdir(to)) await removeLargeTree(join(to, name));
  }
  const text = `could not copy ${from}: another server is still writing to it. Make sure that the other server's node is powered off`;
  throw new OperatingError('transient', 'StillWritten', text);
}

/** Waits until the directory has been unchanged for `TICK_MS`, and returns its listing. */
async function waitForStableListing(from: string, signal: AbortSignal): Promise<string> {
  for (let last = await listDirectory(from, signal); ;) {
    await sleep(TICK_MS, undefined, { signal });
    const next = await listDirectory(from, signal);
    if (next === last) return next;
    last = next;
  }
}

/**
 * Returns the number of files and their total size. Throws if the directory is unsuitable for
 * copying, for example because it has a tablespace.
 */
export async function measureDataDirectorySize(
  directory: string,
): Promise<{ bytes: number; files: number }> {
  return sizeOf(await listDirectory(directory));
}

function sizeOf(listing: string): { bytes: number; files: number } {
  const size = { bytes: 0, files: 0 };
  for (const [, bytes] of listing.matchAll(/^f (\d+) /gm)) {
    size.bytes += Number(bytes);
    size.files += 1;
  }
  return size;
}

/**
 * Lists the type, size, mtime and path of every entry. Each file is opened first, because only that
 * makes an NFS client revalidate its cache (nfs(5), "Close-to-open cache consistency").
 */
async function listDirectory(directory: string, signal?: AbortSignal): Promise<string> {
  const script = `cd "$0" && { find . -type f -exec head --quiet --bytes=0 {} + 2> /dev/null; find . -printf '%y %s %T@ %P\\n' | sort; }`;
  const listing = await run('sh', ['-c', script, directory], signal);
  const tablespace = TABLESPACE.exec(listing)?.[1];
  if (tablespace === undefined) return listing;
  const text = `the data directory has a tablespace (${tablespace}), but tablespaces are not supported with shared storage. Move its tables to pg_default`;
  throw new OperatingError('refused', 'TablespaceOnSharedStorage', text);
}

const run = async (
  program: string,
  options: readonly string[],
  signal?: AbortSignal,
): Promise<string> =>
  await runProgram(program, options, {
    binDirectory: '',
    ...(signal === undefined ? {} : { signal }),
  });
