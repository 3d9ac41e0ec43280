/** What the status claims about the off-site copy. */
import { type OffSiteStatus } from '../../../src/core/backups/off-site/status';
import { type Life } from '../life';

export const offSiteOf = ({ place }: Life): OffSiteStatus | undefined => place.status()?.offSite;

/** Version 0.2.0 promises that "all WAL" lacks less than 10 s. Twice that allows for a busy machine. */
export const ALL_WAL_LAG_MS = 20_000;

/** Commits acknowledged before this time are claimed to be in the bucket; -Infinity if none are. */
export function restorableUntilMs(life: Life): number {
  const { restorableUntil, server } = offSiteOf(life) ?? {};
  if (restorableUntil == null) return -Infinity;
  const untilMs = Date.parse(restorableUntil);
  const { wrongClock } = life.model;
  if (wrongClock === undefined || wrongClock.server !== server) return untilMs;
  // The claim is dated by the uploader's clock if that is slow. An older report has the correct time.
  const correctedMs = untilMs - Math.min(wrongClock.byMs, 0);
  return correctedMs <= Date.now() ? correctedMs : untilMs;
}

export async function untilRestorable(life: Life, atMs: number): Promise<void> {
  const goal = `the bucket to be restorable up to ${new Date(atMs).toISOString()}`;
  await life.until(goal, () => restorableUntilMs(life) > atMs);
}

/** The keys that remain if the user discards old keys as soon as the status allows it. */
export function keysInUse(life: Life): readonly number[] {
  const { keys = [] } = life.wanted;
  return offSiteOf(life)?.oldKeysNeeded === false ? keys.slice(0, 1) : keys;
}
