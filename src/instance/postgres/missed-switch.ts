/**
 * Detects a standby that has replayed an old timeline beyond the point where a new one branched off.
 * This happens if it starts with the new history file, but with only the old timeline's segments.
 * PostgreSQL then requests the new timeline at its own position, and never reports a divergence.
 */
import { compareLsn, type Lsn } from '../../core/postgres/lsn';
import { type StandbyReport } from '../../core/protocol';

export interface TimelineQueries {
  /** Returns the LSN at which a timeline begins, or null if it has no history file. */
  readonly readStart: (timeline: number) => Promise<Lsn | null>;
  /** Returns null if the query fails. */
  readonly findReplayTimeline: (replayedLsn: Lsn) => Promise<number | null>;
}

interface MissedSwitch {
  readonly timeline: number;
  readonly sinceMs: number;
}

/** A timeline's first records can precede its switch record, so a brief mismatch is normal. */
const CONFIRMED_AFTER_MS = 1000;

export class MissedSwitchDetector {
  readonly #queries: TimelineQueries;
  /** The latest timeline that replay is known to have reached. */
  #reached = 1;
  #missed: MissedSwitch | null = null;
  #problem: string | null = null;

  constructor(queries: TimelineQueries) {
    this.#queries = queries;
  }

  get problem(): string | null {
    return this.#problem;
  }

  /** Call this whenever PostgreSQL starts. */
  reset(): void {
    this.#reached = 1;
    this.#missed = null;
    this.#problem = null;
  }

  /** Removes the WAL receiver's timeline and position from a report if replay cannot reach them. */
  async correct(report: StandbyReport, nowMs: number): Promise<StandbyReport> {
    const { replayedLsn } = report;
    // The requested timeline is visible only while the WAL receiver is running.
    const requested = Math.max(report.timeline, this.#missed?.timeline ?? 0);
    if (requested <= this.#reached) return report;
    const startLsn = await this.#queries.readStart(requested);
    if (startLsn === null || compareLsn(replayedLsn, startLsn) <= 0) return report;
    const timeline = await this.#queries.findReplayTimeline(replayedLsn);
    if (timeline === null) return report;
    if (timeline >= requested) {
      this.reset();
      this.#reached = timeline;
      return report;
    }
    this.#missed ??= { timeline: requested, sinceMs: nowMs };
    if (nowMs - this.#missed.sinceMs >= CONFIRMED_AFTER_MS) {
      this.#problem = `timeline ${requested} forked off at ${startLsn}, but this server has replayed timeline ${timeline} beyond that point`;
    }
    return { ...report, timeline, receiver: null, receivedLsn: replayedLsn, upstreamLsn: null };
  }
}
