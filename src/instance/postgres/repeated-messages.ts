/**
 * Suppresses duplicate log messages. A standby that cannot reach its upstream retries ten times a
 * second and logs the same error each time.
 */
import { type LogEntry } from '../../adapters/postgres/log-line';
import { isStreamingFailureMessage } from './stream-failures';

const SILENCE_MS = 10_000;
const KNOWN_MAX = 100;
/**
 * Messages that are always suppressed. One is the notice about a missing optional include file,
 * which every process logs on each reload. The other is the prompt printed by a backend that was
 * terminated while waiting for a synchronous standby.
 */
const NOISE_PATTERN = /^skipping missing configuration file ".*pgswarm-|^(backend> *)+$/;

export class RepeatedMessageFilter {
  readonly #loggedAtMs = new Map<string, number>();

  /** Whether an entry is noise or was recently logged by the same type of process. */
  has(entry: LogEntry, nowMs: number): boolean {
    const { level, message, fields } = entry;
    if (NOISE_PATTERN.test(message)) return true;
    const backend = fields['backend'] ?? '';
    if (backend !== 'startup' && !isStreamingFailureMessage(entry)) return false;
    const key = `${backend} ${level} ${message}`;
    const loggedAtMs = this.#loggedAtMs.get(key);
    if (loggedAtMs !== undefined && nowMs - loggedAtMs < SILENCE_MS) return true;
    this.#loggedAtMs.delete(key);
    this.#loggedAtMs.set(key, nowMs);
    const [oldest] = this.#loggedAtMs.keys();
    if (this.#loggedAtMs.size > KNOWN_MAX && oldest !== undefined) this.#loggedAtMs.delete(oldest);
    return false;
  }
}
