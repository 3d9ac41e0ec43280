/**
 * Collects recent errors from subscription workers by reading the log, which is the only place
 * where their causes appear. The statistics views only count errors, and a failed worker is
 * restarted every few seconds.
 */
import { type LogEntry } from '../../adapters/postgres/log-line';

/**
 * How long an error is remembered. This spans several retries (`wal_retrieve_retry_interval`, 5 s).
 */
const KEPT_MS = 20_000;
const PROCESSES_MAX = 100;
const WORKER = /^logical replication /;
const STARTED =
  /^logical replication .*worker for subscription "(.*?)"(?:, table ".*")? has started$/s;
const FAILURES: readonly string[] = ['ERROR', 'FATAL'];

export class SubscriptionErrorLog {
  /** Subscription names by worker PID. */
  readonly #subscriptions = new Map<string, string>();
  readonly #failures = new Map<string, { readonly message: string; readonly atMs: number }>();

  add({ level, message, fields }: LogEntry, nowMs: number): void {
    const { pid, backend = '' } = fields;
    if (pid === undefined || !WORKER.test(backend)) return;
    const started = STARTED.exec(message)?.[1];
    if (started !== undefined) {
      this.#subscriptions.delete(pid);
      this.#subscriptions.set(pid, started);
      const [oldest] = this.#subscriptions.keys();
      if (this.#subscriptions.size > PROCESSES_MAX && oldest !== undefined) {
        this.#subscriptions.delete(oldest);
      }
    }
    const subscription = this.#subscriptions.get(pid);
    if (subscription === undefined || !FAILURES.includes(level)) return;
    this.#failures.set(subscription, { message, atMs: nowMs });
  }

  /** The subscription's latest error, or null if it has not failed recently. */
  getRecentError(subscription: string, nowMs: number): string | null {
    const failure = this.#failures.get(subscription);
    if (failure === undefined) return null;
    if (nowMs - failure.atMs <= KEPT_MS) return failure.message;
    this.#failures.delete(subscription);
    return null;
  }
}
