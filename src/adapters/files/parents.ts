import { dirname } from 'node:path';

/** Returns the parent directories of a path, innermost first, excluding the root. */
export function parentDirectories(path: string): readonly string[] {
  const parent = dirname(path);
  return ['.', '/'].includes(parent) ? [] : [parent, ...parentDirectories(parent)];
}
