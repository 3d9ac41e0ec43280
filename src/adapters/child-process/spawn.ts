/**
 * Starts programs without letting a hung network file system block the event loop.
 *
 * Node's `spawn` waits until the child has called exec(2), which closes the child's copies of all
 * open files. NFS, SMB and FUSE flush a file on every close. One open file on a hung mount therefore
 * blocks every `spawn`, even of a program that does not use the mount. If such a file system is
 * mounted, programs are started from a separate thread. Local file systems do not flush on close.
 */
import { spawn } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { ThreadedChildProcess } from './threaded-child';
import { type ChildProcessHandle, type ChildProcessOptions } from './child';

const NETWORK_MOUNT = /^\S+ \S+ (nfs4?|cifs|smb3|fuse(blk|\.\S+)?|virtiofs|9p|ceph|lustre) /m;

let usesThread = false;

/** Whether a network file system is mounted. `mounts` is the content of `/proc/self/mounts`. */
export const hasNetworkMount = (mounts: string): boolean => NETWORK_MOUNT.test(mounts);

/**
 * Decides whether to spawn child processes from a separate thread. One call at startup is enough,
 * because a container's mounts never change.
 */
export async function chooseSpawnMethod(): Promise<void> {
  usesThread = hasNetworkMount(await readFile('/proc/self/mounts', 'utf8'));
}

export function spawnChild(
  program: string,
  args: readonly string[],
  options: ChildProcessOptions,
): ChildProcessHandle {
  return usesThread
    ? new ThreadedChildProcess(program, args, options)
    : (spawn(program, args, options) as ChildProcessHandle);
}
