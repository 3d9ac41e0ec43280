/**
 * Time limits for answers. Node runs its timers before it reads its sockets: a program that had to wait
 * for a processor would find the limit over, and throw away an answer that came in time. So whoever
 * judges that nobody has answered reads first.
 */

/** When everything that has arrived by now has been read, and what follows from it is done. */
export function afterReading(act: () => void): void {
  // Immediates run after the sockets. The first may have been due before an answer was read to its end.
  setImmediate(() => setImmediate(act));
}

/**
 * Aborts with any of the signals, or as `AbortSignal.timeout` after so long. The timer holds its own
 * signal: `AbortSignal.any` holds one weakly, and one that nobody listens to would be collected as
 * garbage before it strikes (Node 20).
 */
export function timeLimit(milliseconds: number, ...signals: readonly AbortSignal[]): AbortSignal {
  return startLimit(milliseconds, signals).signal;
}

/** The answer to what `ask` begins, which is told with its signal to give up after so long. */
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
    limit.abort(new DOMException(`no answer within ${milliseconds} ms`, 'TimeoutError'));
  const timer = setTimeout(() => afterReading(late), milliseconds).unref();
  limit.signal.addEventListener('abort', () => undefined);
  return { signal: AbortSignal.any([...signals, limit.signal]), timer };
}

/** The answer, or the error of `late` when it has not come within so long. */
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
