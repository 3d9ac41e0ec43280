/** A rejection handler for a wait that ends early when its signal is aborted. Rethrows other errors. */
export function ignoreAbort(error: unknown): void {
  if (!(error instanceof Error) || error.name !== 'AbortError') throw error;
}
