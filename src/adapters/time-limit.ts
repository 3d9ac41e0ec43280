/**
 * Timeouts that process pending I/O before they fire. Node runs timers before polling sockets, so a
 * CPU-starved process could otherwise time out and discard a response that arrived in time.
 */

/** Runs `act` after the input that has already arrived has been read and handled. */
export function afterReading(act: () => void): void {
  // Immediates run after I/O polling, but the first may fire before a response is fully read.
  setImmediate(() => setImmediate(act));
}

/**
 * Returns a signal that aborts with any of `signals`, or on timeout like `AbortSignal.timeout`. The
 * timer keeps a strong reference to the timeout signal. `AbortSignal.any` holds it only weakly, so
 * without a listener it could be garbage-collected before firing (Node 20).
 */
export function timeLimit(milliseconds: number, ...signals: readonly AbortSignal[]): AbortSignal {
  return startLimit(milliseconds, signals).signal;
}

/** Runs `ask` and aborts its signal when the timeout expires or any of `signals` aborts. */
export async function within<T>(
  milliseconds: number,
  signals: readonly AbortSignal[],
  ask: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { signal, timer } = startLimit(milliseconds, signals);
  try {
    return await ask(signal);
  } finally {
    clearTimeout(timer);
  }
}

/** Like `timeLimit`, for a caller that clears the timer itself. */
export function startLimit(
  milliseconds: number,
  signals: readonly AbortSignal[],
): { readonly signal: AbortSignal; readonly timer: NodeJS.Timeout } {
  const limit = new AbortController();
  const late = (): void =>
    limit.abort(new DOMException(`timed out after ${milliseconds} ms`, 'TimeoutError'));
  const timer = setTimeout(() => afterReading(late), milliseconds).unref();
  limit.signal.addEventListener('abort', () => undefined);
  return { signal: AbortSignal.any([...signals, limit.signal]), timer };
}

/** Waits for a promise. On timeout, rejects with the error that the callback returns. */
export async function answerWithin<T>(
  milliseconds: number,
  answer: Promise<T>,
  late: () => Error,
): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const silence = new Promise<never>((_, reject) => {
    timer = setTimeout(() => afterReading(() => reject(late())), milliseconds);
  });
  try {
    return await Promise.race([answer, silence]);
  } finally {
    clearTimeout(timer);
  }
}
