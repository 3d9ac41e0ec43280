import { execFileSync } from 'node:child_process';
import { eventually } from './eventually';

/** Retries because a process that was just killed can briefly keep the mount busy. */
export async function unmount(path: string): Promise<void> {
  await eventually(() => Promise.resolve(execFileSync('umount', [path], { stdio: 'pipe' })));
}
