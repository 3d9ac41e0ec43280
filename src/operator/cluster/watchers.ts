import { type AssignmentPollRequest } from '../../adapters/control/server';

/** A pending long poll from an instance manager, with the digest of its last assignment. */
interface Watcher extends AssignmentPollRequest {
  readonly resolve: () => void;
}

export class AssignmentWatchers {
  readonly #waiting = new Set<Watcher>();
  readonly #onConnected: (bootIds: readonly string[]) => void;

  /** `onConnected` receives the boot IDs of all pending long polls whenever one starts or ends. */
  constructor(onConnected: (bootIds: readonly string[]) => void) {
    this.#onConnected = onConnected;
  }

  /**
   * Resolves when the server's assignment changes or `signal` is aborted. Calls `onDisconnect` if
   * the abort was caused by a closed connection rather than a timeout.
   */
  wait(
    request: AssignmentPollRequest,
    signal: AbortSignal,
    onDisconnect: () => void,
  ): Promise<void> {
    return new Promise((resolve) => {
      const watcher: Watcher = { ...request, resolve };
      this.#waiting.add(watcher);
      this.#notifyConnected();
      signal.addEventListener('abort', () => {
        const hasHungUp = (signal.reason as Error).name !== 'TimeoutError';
        if (this.#forget(watcher) && hasHungUp) onDisconnect();
        resolve();
      });
    });
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /**
   * Completes the long polls for servers whose assignment digest has changed. `digestFor` returns
   * null for unknown servers.
   */
  wake(digestFor: (server: string) => string | null): void {
    for (const watcher of this.#waiting) {
      const digest = digestFor(watcher.server);
      if (digest !== null && digest !== watcher.digest) this.#answer(watcher);
    }
  }

  /** Completes all long polls, so that the instance managers contact the next leader. */
  release(): void {
    for (const watcher of this.#waiting) this.#answer(watcher);
  }

  #answer(watcher: Watcher): void {
    this.#forget(watcher);
    watcher.resolve();
  }

  #forget(watcher: Watcher): boolean {
    const wasWaiting = this.#waiting.delete(watcher);
    if (wasWaiting) this.#notifyConnected();
    return wasWaiting;
  }

  #notifyConnected(): void {
    this.#onConnected([...new Set([...this.#waiting].flatMap(({ bootId }) => bootId ?? []))]);
  }
}
