/**
 * Detects a standby that requests a new timeline, but cannot replay it. PostgreSQL then shows the
 * requested timeline and position as received, and never reports a divergence. There are two causes:
 *
 * - Replay has passed the point where the new timeline branched off. This happens if the standby starts
 *   with the new history file, but with only the old timeline's segments.
 * - The old timeline ends with an incomplete record that reaches into a later segment. Replay then waits
 *   for the rest of that record, and requests the later segment from the new timeline.
 */
import { locateLsn, type Lsn } from '../../core/postgres/lsn';
import { along } from '../../core/postgres/position';
import { type StandbyReport } from '../../core/model/protocol';
import { type ForkPoint } from '../../core/postgres/timelines';

export interface TimelineQueries {
  /** Returns the LSN at which a timeline begins, or null if it has no history file. */
  readonly readStart: (timeline: number) => Promise<Lsn | null>;
  readonly findReplayTimeline: (replayedLsn: Lsn) => Promise<number>;
}

/** A timeline's first records can precede its switch record, so a brief mismatch is normal. */
const CONFIRMED_AFTER_MS = 1000;
/** A standby that has really received WAL of the new timeline may only be slow to replay it. */
const SLOW_REPLAY_MS = 30_000;
/** Streaming begins at the start of a segment, whose size is a multiple of this. */
const MIN_SEGMENT_BYTES = 1024 * 1024;

/** How far replay has passed a switch point. This does not tell which branch it took there. */
const replayedBeyond = (report: StandbyReport, switchLsn: Lsn): number =>
  along(report).compare(report.replayedLsn, switchLsn);

export class MissedSwitchDetector {
  readonly #queries: TimelineQueries;
  /** The latest timeline that replay is known to have reached. */
  #reached = 1;
  /** The latest timeline that the WAL receiver was seen to request. */
  #requested = 1;
  /** The latest timeline that was seen to be requested from its beginning, so that its positions are real. */
  #begun = 1;
  #upstreamForks: readonly ForkPoint[] = [];
  #missedSinceMs: number | null = null;
  #problem: string | null = null;

  constructor(queries: TimelineQueries) {
    this.#queries = queries;
  }

  get problem(): string | null {
    return this.#problem;
  }

  /** The upstream's history reveals a missed switch even if the WAL receiver exits too fast to be seen. */
  setUpstreamForks(forks: readonly ForkPoint[]): void {
    this.#upstreamForks = forks;
  }

  /**
   * Removes the WAL receiver's timeline and position from a report if replay cannot reach them.
   * Throws if that cannot be determined, because an unverified position must not justify a promotion.
   */
  async correct(report: StandbyReport, nowMs: number): Promise<StandbyReport> {
    const fork = (await this.#checkRequested(report)) ?? (await this.#checkUpstream(report));
    if (fork === null) {
      this.#missedSinceMs = null;
      this.#problem = null;
      return report;
    }
    const { timeline, endLsn } = fork;
    this.#missedSinceMs ??= nowMs;
    const isPassed = replayedBeyond(report, endLsn) > 0;
    const mayBeSlow =
      !isPassed && locateLsn(report.receivedLsn ?? '0/0', MIN_SEGMENT_BYTES).offset !== 0;
    if (nowMs - this.#missedSinceMs >= (mayBeSlow ? SLOW_REPLAY_MS : CONFIRMED_AFTER_MS)) {
      this.#problem = isPassed
        ? `a later timeline forked off at ${endLsn}, but this server has replayed timeline ${timeline} beyond that point`
        : `a later timeline forked off at ${endLsn}, but this server waits for the rest of a record that begins there on timeline ${timeline}`;
    }
    // The position is that of the old timeline as long as no other was requested.
    if (!isPassed && this.#requested <= timeline) return report;
    return {
      ...report,
      timeline,
      receiver: null,
      receivedLsn: report.replayedLsn,
      upstreamLsn: null,
    };
  }

  async #checkRequested(report: StandbyReport): Promise<ForkPoint | null> {
    const requested = Math.max(this.#requested, report.timeline);
    this.#requested = requested;
    if (requested <= this.#reached) return null;
    const endLsn = await this.#queries.readStart(requested);
    if (endLsn === null) return null;
    if (replayedBeyond(report, endLsn) <= 0) {
      const { receivedLsn } = report;
      if (receivedLsn !== null && along(report).compare(receivedLsn, endLsn) <= 0) {
        this.#begun = requested;
      }
      if (this.#begun === requested) return null;
    }
    const timeline = await this.#queries.findReplayTimeline(report.replayedLsn);
    this.#reached = Math.max(this.#reached, timeline);
    return timeline < requested ? { timeline, endLsn } : null;
  }

  async #checkUpstream(report: StandbyReport): Promise<ForkPoint | null> {
    const { replayedLsn, receivedLsn } = report;
    const hasMore = along(report).compare(receivedLsn ?? replayedLsn, replayedLsn) > 0;
    const passed = this.#upstreamForks.filter(({ timeline, endLsn }) => {
      const order = replayedBeyond(report, endLsn);
      const mayBeStuck = order === 0 && hasMore && timeline >= this.#begun;
      return timeline >= this.#reached && (order > 0 || mayBeStuck);
    });
    if (passed.length === 0) return null;
    const timeline = await this.#queries.findReplayTimeline(replayedLsn);
    this.#reached = Math.max(this.#reached, timeline);
    return passed.find((fork) => fork.timeline === timeline) ?? null;
  }
}
