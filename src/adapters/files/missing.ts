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
