/**
 * Docker engines before mid-2026 can stall a container for 30 s while it joins its networks, and
 * log this afterwards (https://github.com/moby/moby/pull/52862). pgswarm cannot avoid the delay.
 */
import { tryDocker } from '../lab/docker';
import { type Lab } from '../lab/lab';
import { wallClock } from './evidence';

/** A time interval in `performance.now()` values. */
export interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
}

const HELD_MS = 30_000;
const OVER = /^(\S+) .*Bulk sync to node \S+ timed out/gm;

/** Returns how long Docker stalled a container on any node during this interval. */
export async function heldUpMs(lab: Lab, span: Span): Promise<number> {
  const since = ['logs', '--timestamps', '--since', wallClock(span.fromMs)];
  const logs = await Promise.all(
    lab.nodes().map((node) => tryDocker(lab.hostDocker, [...since, lab.container(node)])),
  );
  const ends = logs.flatMap(({ stdout, stderr }) => endsIn(`${stdout}\n${stderr}`));
  const offsetMs = performance.now() - Date.now();
  return coveredMs(
    span,
    ends.map((endMs) => endMs + offsetMs),
  );
}

const endsIn = (log: string): readonly number[] =>
  [...log.matchAll(OVER)].map(([, at = '']) => Date.parse(at));

/** How much of the span lies in the 30 s before any of these moments. */
export function coveredMs({ fromMs, untilMs }: Span, ends: readonly number[]): number {
  let [covered, reachedMs] = [0, fromMs];
  for (const endMs of ends.toSorted((a, b) => a - b)) {
    const [beginMs, stopMs] = [Math.max(reachedMs, endMs - HELD_MS), Math.min(untilMs, endMs)];
    covered += Math.max(0, stopMs - beginMs);
    reachedMs = Math.max(reachedMs, stopMs);
  }
  return covered;
}
