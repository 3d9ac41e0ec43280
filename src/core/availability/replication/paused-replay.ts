/**
 * A standby whose replay is paused confirms commits, but cannot follow a new timeline. pgswarm never
 * resumes it, because a user may have paused it to rescue data.
 */
import { type PostgresReport } from '../../model/protocol';

export const REPLAY_PAUSED = 'replay is paused; to resume it, run: select pg_wal_replay_resume()';

export const isReplayPaused = (postgres: PostgresReport): boolean =>
  postgres.state === 'standby' && postgres.heldBy === REPLAY_PAUSED;

export const isPausedBeforeTimeline = (
  postgres: PostgresReport | null | undefined,
  timeline: number,
): boolean =>
  postgres?.state === 'standby' &&
  postgres.heldBy === REPLAY_PAUSED &&
  postgres.timeline < timeline;
