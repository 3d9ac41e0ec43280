/**
 * Remembers where the symbolic links in the path of a data directory lead. `/proc` shows resolved
 * paths, but fencing cannot resolve a path itself, because the volume might not respond.
 */
import { resolve } from 'node:path';

const resolvedPaths = new Map<string, string>();
const listeners = new Set<(directory: string) => void>();

/** Returns the last recorded location of the directory, without accessing the file system. */
export const getResolvedPath = (directory: string): string =>
  resolvedPaths.get(directory) ?? resolve(directory);

export function recordResolvedPath(directory: string, path: string): void {
  if (path === getResolvedPath(directory)) return;
  resolvedPaths.set(directory, path);
  for (const listener of listeners) listener(directory);
}

/** Calls `listener` synchronously when a location changes. Returns a function to unsubscribe. */
export function onResolvedPathChange(listener: (directory: string) => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}
