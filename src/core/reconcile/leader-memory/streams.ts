/** Tracks how long each standby has been streaming without interruption. */
import { type Report } from '../../model/protocol';
import { omitKey } from '../../base/objects';

/** Maps each standby's name to the time at which it started streaming. */
export type StreamingStartTimes = Readonly<Record<string, number>>;

/**
 * Updates the start times from the primary's list of streaming standbys. A server's entry is also
 * removed when that server reports that PostgreSQL is not running.
 */
export function updateStreamingStartTimes(
  before: StreamingStartTimes,
  { server, postgres }: Report,
  nowMs: number,
): StreamingStartTimes {
  if (postgres.state === 'standby') return before;
  if (postgres.state !== 'primary') return omitKey(before, server);
  const streaming = postgres.standbys.filter(({ state }) => state === 'streaming');
  return Object.fromEntries(
    streaming.map((standby) => [standby.server, before[standby.server] ?? nowMs]),
  );
}
