import { access } from 'node:fs/promises';

/**
 * A rejection handler that returns `fallback` if the path does not exist. Every other error is
 * rethrown, so that an unreadable file or directory is never mistaken for an absent one.
 */
export const fallbackIfNotFound =
  <Fallback>(fallback: Fallback) =>
  (error: unknown): Fallback => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return fallback;
    throw error;
  };

/** Whether the path exists. Follows symbolic links, and throws if the path cannot be examined. */
export const pathExists = async (path: string): Promise<boolean> =>
  await access(path).then(() => true, fallbackIfNotFound(false));
