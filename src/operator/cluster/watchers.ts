import { type AssignmentPollRequest } from '../../adapters/control/server';

/** A pending long poll from an instance manager, with the digest of its last assignment. */
interface Watcher extends AssignmentPollRequest {
  readonly resolve: () => void;
}

export class AssignmentWatchers {
  readonly #waiting = new Set<Watcher>();

  /** Resolves when the server's assignment changes or `signal` is aborted. */
  wait(request: AssignmentPollRequest, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const watcher: Watcher = { ...request, resolve };
      this.#waiting.add(watcher);
      signal.addEventListener('abort', () => this.#answer(watcher));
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
    this.#waiting.delete(watcher);
    watcher.resolve();
  }
}
