/** Lets long-running off-site tasks yield to the event loop and report their progress. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type WorkerRunContext } from '../workers/worker';

const BATCH = 500;

/**
 * Yields to the event loop periodically, so that long loops do not delay the renewal of the
 * primary's lease.
 */
export async function yieldPeriodically(
  steps: number,
  { signal, progress }: WorkerRunContext,
): Promise<void> {
  if (steps % BATCH !== 0) return;
  progress();
  await nextTurn(undefined, { signal });
}

export async function forEachWithYield<T>(
  values: Iterable<T>,
  work: WorkerRunContext,
  visit: (value: T) => void,
): Promise<void> {
  let steps = 0;
  for (const value of values) {
    visit(value);
    if (++steps % BATCH === 0) await yieldPeriodically(steps, work);
  }
}

export interface TransferRunContext extends WorkerRunContext {
  /** Called when the store has accepted a write. */
  readonly stored?: () => void;
}

const SLICE_MS = 10_000;

/**
 * Spreads a transfer that may take hours over several worker runs. Each run succeeds once the store
 * has accepted data, and the transfer continues in the background. Otherwise, a single earlier
 * failure would be reported until the whole transfer ended.
 */
export class LongRunningTransfer {
  readonly #task: (run: TransferRunContext) => Promise<void>;
  readonly #sliceMs: number;
  #abort = new AbortController();
  #state: 'idle' | 'running' | { readonly error: unknown } = 'idle';
  #slice: { progress: () => void; end: () => void; endsAtMs: number } | null = null;

  constructor(task: (run: TransferRunContext) => Promise<void>, sliceMs = SLICE_MS) {
    this.#task = task;
    this.#sliceMs = sliceMs;
  }

  async run({ signal, progress }: WorkerRunContext): Promise<void> {
    if (this.#state === 'idle') void this.#start();
    if (this.#state === 'running') {
      const cancel = (): void => this.cancel();
      signal.addEventListener('abort', cancel);
      await new Promise<void>((end) => {
        this.#slice = { progress, end, endsAtMs: performance.now() + this.#sliceMs };
      });
      signal.removeEventListener('abort', cancel);
    }
    const state = this.#state;
    if (typeof state === 'string') return;
    this.#state = 'idle';
    throw state.error;
  }

  cancel(): void {
    this.#abort.abort();
  }

  async #start(): Promise<void> {
    this.#state = 'running';
    this.#abort = new AbortController();
    try {
      await this.#task({
        signal: this.#abort.signal,
        progress: () => this.#slice?.progress(),
        stored: () => {
          if (this.#slice !== null && performance.now() >= this.#slice.endsAtMs) this.#slice.end();
        },
      });
      this.#state = 'idle';
    } catch (error) {
      this.#state = { error };
    }
    this.#slice?.end();
  }
}
