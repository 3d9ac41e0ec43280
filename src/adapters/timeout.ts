/**
 * Timeouts that process pending I/O before they fire. Node runs timers before polling sockets, so a
 * CPU-starved process could otherwise time out and discard a response that arrived in time.
 */
import { setMaxListeners } from 'node:events';

/** Runs `act` after pending I/O events have been processed. */
export function runAfterPendingIo(act: () => void): void {
  // `setImmediate` callbacks run after I/O polling. Wait for two event loop iterations, because a
  // response may not be fully read after the first.
  setImmediate(() => setImmediate(act));
}

/** Returns a signal that aborts when the timeout expires or any of `signals` aborts. */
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
  const { signal, clear } = createClearableTimeoutSignal(milliseconds, signals);
  try {
    return await ask(signal);
  } finally {
    clear();
  }
}

/**
 * Like `createTimeoutSignal`, but also returns a function that cancels the timeout and stops
 * following `signals`. This does not use `AbortSignal.any`, which on Node 20 leaks memory for as
 * long as any of its sources lives.
 */
export function createClearableTimeoutSignal(
  milliseconds: number,
  signals: readonly AbortSignal[],
): { readonly signal: AbortSignal; readonly clear: () => void } {
  const limit = new AbortController();
  const clear = (): void => {
    clearTimeout(timer);
    for (const source of signals) source.removeEventListener('abort', follow);
  };
  const abort = (reason: unknown): void => {
    clear();
    limit.abort(reason);
  };
  const follow = (): void => abort(signals.find(({ aborted }) => aborted)?.reason);
  const onTimeout = (): void =>
    abort(new DOMException(`timed out after ${milliseconds} ms`, 'TimeoutError'));
  const timer = setTimeout(() => runAfterPendingIo(onTimeout), milliseconds).unref();
  for (const source of signals) {
    // Many concurrent requests can share one source, so disable the warning about listener leaks.
    setMaxListeners(0, source);
    source.addEventListener('abort', follow);
  }
  if (signals.some(({ aborted }) => aborted)) follow();
  return { signal: limit.signal, clear };
}

/** Returns the result of `answer`, or `fallback` on timeout. The work itself is not cancelled. */
export function resultWithin<T, Fallback>(
  milliseconds: number,
  answer: Promise<T>,
  fallback: Fallback,
): Promise<T | Fallback> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<Fallback>((resolve) => {
    timer = setTimeout(() => runAfterPendingIo(() => resolve(fallback)), milliseconds);
  });
  return Promise.race([answer, timeout]).finally(() => clearTimeout(timer));
}

const TIMED_OUT = Symbol('timed out');

/** Waits for a promise. On timeout, rejects with the error that the callback returns. */
export async function awaitWithTimeout<T>(
  milliseconds: number,
  answer: Promise<T>,
  onTimeout: () => Error,
): Promise<T> {
  const result = await resultWithin(milliseconds, answer, TIMED_OUT);
  if (result === TIMED_OUT) throw onTimeout();
  return result;
}
