/**
 * Timeouts that process pending I/O before they fire. Node runs timers before polling sockets, so a
 * CPU-starved process could otherwise time out and discard a response that arrived in time.
 */

/** Runs `act` after pending I/O events have been processed. */
export function runAfterPendingIo(act: () => void): void {
  // `setImmediate` callbacks run after I/O polling. Wait for two event loop iterations, because a
  // response may not be fully read after the first.
  setImmediate(() => setImmediate(act));
}

/**
 * Returns a signal that aborts when the timeout expires or any of `signals` aborts. Unlike
 * `AbortSignal.timeout`, this implementation holds a strong reference to the timeout signal. On
 * Node 20, `AbortSignal.any` references its sources only weakly, so the signal could otherwise be
 * garbage-collected before it fires.
 */
export function createTimeoutSignal(
  milliseconds: number,
  ...signals: readonly AbortSignal[]
): AbortSignal {
  return createClearableTimeoutSignal(milliseconds, signals).signal;
}

/** Runs `ask` and aborts its signal when the timeout expires or any of `signals` aborts. */
export async function runWithTimeout<T>(
  milliseconds: number,
  signals: readonly AbortSignal[],
  ask: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { signal, timer } = createClearableTimeoutSignal(milliseconds, signals);
  try {
    return await ask(signal);
  } finally {
    clearTimeout(timer);
  }
}

/** Like `createTimeoutSignal`, but also returns the timer so that the caller can clear it. */
export function createClearableTimeoutSignal(
  milliseconds: number,
  signals: readonly AbortSignal[],
): { readonly signal: AbortSignal; readonly timer: NodeJS.Timeout } {
  const limit = new AbortController();
  const onTimeout = (): void =>
    limit.abort(new DOMException(`timed out after ${milliseconds} ms`, 'TimeoutError'));
  const timer = setTimeout(() => runAfterPendingIo(onTimeout), milliseconds).unref();
  limit.signal.addEventListener('abort', () => undefined);
  return { signal: AbortSignal.any([...signals, limit.signal]), timer };
}

/** Waits for a promise. On timeout, rejects with the error that the callback returns. */
export async function awaitWithTimeout<T>(
  milliseconds: number,
  answer: Promise<T>,
  onTimeout: () => Error,
): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(() => runAfterPendingIo(() => reject(onTimeout())), milliseconds);
  });
  try {
    return await Promise.race([answer, timeout]);
  } finally {
    clearTimeout(timer);
  }
}
