/** A rejection handler that ignores an AbortError and rethrows any other error. */
export function ignoreAbortError(error: unknown): void {
  if (!(error instanceof Error) || error.name !== 'AbortError') throw error;
}
