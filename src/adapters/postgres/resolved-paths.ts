/**
 * Caches the real path of each data directory, with symbolic links resolved. Fencing needs the real
 * path to find processes in `/proc`, but cannot resolve it on demand because the volume may be
 * unresponsive.
 */
import { resolve } from 'node:path';

const resolvedPaths = new Map<string, string>();
const listeners = new Set<(directory: string) => void>();

/** Returns the directory's cached real path without accessing the file system. */
export const getCachedRealPath = (directory: string): string =>
  resolvedPaths.get(directory) ?? resolve(directory);

export function recordResolvedPath(directory: string, path: string): void {
  if (path === getCachedRealPath(directory)) return;
  resolvedPaths.set(directory, path);
  for (const listener of listeners) listener(directory);
}

/**
 * Calls `listener` synchronously whenever a directory's resolved path changes. Returns an
 * unsubscribe function.
 */
export function onResolvedPathChange(listener: (directory: string) => void): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}
