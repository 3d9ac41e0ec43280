const GRID_MS = 500;
/** Timers can fire slightly early. */
const TOLERANCE_MS = 2;

/**
 * Shortens the pause of a periodic task so that it ends together with the others of this process. For
 * a small task, waking the process costs more than the work. A pause never shrinks by more than a fifth.
 */
export function alignDelay(delayMs: number, nowMs = performance.now()): number {
  if (delayMs % GRID_MS !== 0) return delayMs;
  const lateMs = ((nowMs + TOLERANCE_MS) % GRID_MS) - TOLERANCE_MS;
  return Math.ceil(delayMs - Math.min(Math.max(lateMs, 0), delayMs / 5));
}
