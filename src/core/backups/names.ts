/** Backup IDs and file paths. They may come from other machines and are treated as untrusted. */
import { expandBackupId } from '../base/times';

/**
 * Matches a valid backup ID. An ID must be a single path component, which prevents path traversal.
 */
const ID = /^[0-9A-Za-z][0-9A-Za-z-]{0,62}$/;

export const isBackupId = (text: string): boolean => ID.test(text);

/** Whether a relative path received from a peer stays inside its base directory. */
export function isSafeRelativePath(path: string): boolean {
  const names = path.split('/');
  return !path.includes('\0') && names.every((name) => !['', '.', '..'].includes(name));
}

/**
 * Returns a timestamp ID such as `20261121T180000Z`, or `20261121T180000Z-2` if that ID is taken.
 */
export function nextBackupId(now: Date, taken: readonly string[]): string {
  const stamp = now.toISOString().replaceAll(/[-:]|\.\d+/g, '');
  for (let count = 1; ; count += 1) {
    const id = count === 1 ? stamp : `${stamp}-${count}`;
    if (!taken.includes(id)) return id;
  }
}

/** Returns the time in an ID from `nextBackupId`, in Unix milliseconds, or NaN for any other ID. */
export function parseBackupIdTime(id: string): number {
  const time = expandBackupId(id);
  return time === id ? NaN : Date.parse(time);
}
