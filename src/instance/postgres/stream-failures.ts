/**
 * Determines from the walreceiver's errors why a standby is not streaming. The status alone is
 * unreliable: PostgreSQL shows `streaming` as soon as it connects (walreceiver.c), even if the
 * upstream then rejects the stream ten times a second.
 */

import { type LogEntry } from '../../adapters/postgres/log-line';
import { type StandbyReport } from '../../core/model/protocol';

/** A connected standby counts as streaming only after it has received the upstream's LSN. */
export function isStreaming({ receiver, upstreamLsn }: StandbyReport): boolean {
  return receiver?.status === 'streaming' && upstreamLsn !== null;
}

/** Logged repeatedly at level LOG when the upstream has switched to a different timeline. */
const FORKED =
  /^(new timeline \d+ (forked off|is not a child of)|primary server contains no more WAL)/;

export function isStreamingFailureMessage({ level, message, fields }: LogEntry): boolean {
  const backend = fields['backend'];
  if (backend === 'startup') return FORKED.test(message);
  return backend === 'walreceiver' && (level !== 'LOG' || FORKED.test(message));
}

/** Whether the upstream ended the stream after sending all its WAL. */
export const isStreamingEndMessage = ({ message, fields }: LogEntry): boolean =>
  fields['backend'] === 'walreceiver' && message.startsWith('replication terminated by primary');

/**
 * Streaming failures are reported only after this delay, which exceeds the interruption caused by a
 * role change.
 */
const LASTING_MS = 3000;
/**
 * Failure tracking is reset after this interval without errors. The interval must exceed the
 * connection timeout.
 */
const OVER_AFTER_MS = 6000;
/** A stream is considered established after this long without a failure. */
const STREAMS_AFTER_MS = 1500;

/**
 * Matches the error raised when the upstream no longer has a WAL segment. After this error,
 * PostgreSQL replays all archived WAL before it tries the upstream again. A reclone is needed only
 * if PostgreSQL then requests the same segment, which shows that the segment is missing from the
 * archives too.
 */
const REMOVED = /requested WAL segment \w+ has already been removed/;
/**
 * Errors about removed WAL are reported after a longer delay, because waiting for a temporarily
 * unreachable peer archive is cheaper than a reclone.
 */
const REMOVED_LASTING_MS = 10_000;

interface Failures {
  readonly message: string;
  readonly sinceMs: number;
  readonly lastMs: number;
}

export class StreamingFailureTracker {
  /**
   * Errors about removed WAL are tracked separately, because other failures may occur between two
   * errors for the same segment.
   */
  #removed: Failures | null = null;
  #others: Failures | null = null;

  clear(): void {
    this.#removed = null;
    this.#others = null;
  }

  add(words: string, nowMs: number): void {
    if (REMOVED.test(words)) {
      const isSame = this.#removed?.message === words;
      this.#removed = next(isSame ? this.#removed : null, words, nowMs);
    } else {
      const isOver = nowMs - (this.#others?.lastMs ?? 0) > OVER_AFTER_MS;
      this.#others = next(isOver ? null : this.#others, words, nowMs);
    }
  }

  /**
   * Returns the latest error if streaming has failed repeatedly for at least `forMs`, otherwise
   * null. A single failure is ignored, because PostgreSQL may be replaying archived WAL.
   */
  findPersistentError(nowMs: number, isStreaming: boolean, forMs = LASTING_MS): string | null {
    const quietMs = nowMs - Math.max(this.#removed?.lastMs ?? 0, this.#others?.lastMs ?? 0);
    if (isStreaming && quietMs > STREAMS_AFTER_MS) this.clear();
    if (this.#others !== null && nowMs - this.#others.lastMs > OVER_AFTER_MS) this.#others = null;
    return (
      persistentMessage(this.#removed, Math.max(forMs, REMOVED_LASTING_MS)) ??
      persistentMessage(this.#others, forMs)
    );
  }
}

const next = (before: Failures | null, message: string, nowMs: number): Failures => ({
  message,
  sinceMs: before?.sinceMs ?? nowMs,
  lastMs: nowMs,
});

const persistentMessage = (failures: Failures | null, forMs: number): string | null =>
  failures !== null && failures.lastMs - failures.sinceMs >= forMs ? failures.message : null;
