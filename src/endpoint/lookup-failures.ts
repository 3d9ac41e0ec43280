/**
 * Detects that PgBouncer cannot look up passwords, which makes every login fail. Its admin console
 * does not show such failures, so they are read from its log.
 */
import { ENDPOINT_GRACE_MS } from '../core/swarm/endpoint/status';

/** How long a failure is reported if no client tries to log in again. */
const FAILURE_MAX_AGE_MS = 60_000;
const CLIENT_ERROR = ' pooler error: ';

export class LookupFailures {
  readonly #lookupDatabase: string;
  #failure: { readonly firstMs: number; readonly lastMs: number; readonly error: string } | null =
    null;

  constructor(lookupDatabase: string) {
    this.#lookupDatabase = lookupDatabase;
  }

  /** A client belongs to the lookup pool until its password is known. */
  readLogLine(line: string): void {
    const [source = '', error] = line.split(CLIENT_ERROR, 2);
    if (error === undefined || !source.includes(` ${this.#lookupDatabase}/`)) return;
    const nowMs = performance.now();
    this.#failure = { firstMs: this.#current(nowMs)?.firstMs ?? nowMs, lastMs: nowMs, error };
  }

  /** Call this when the lookup pool has a working connection, or when the route changes. */
  clear(): void {
    this.#failure = null;
  }

  get problem(): string | null {
    const nowMs = performance.now();
    const failure = this.#current(nowMs);
    return failure === null || nowMs - failure.firstMs < ENDPOINT_GRACE_MS
      ? null
      : `could not look up passwords: ${failure.error}`;
  }

  #current(nowMs: number): { readonly firstMs: number; readonly error: string } | null {
    const failure = this.#failure;
    return failure !== null && nowMs - failure.lastMs <= FAILURE_MAX_AGE_MS ? failure : null;
  }
}
