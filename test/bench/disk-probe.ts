/** A baseline for commits: an unrelated program that overwrites a page and syncs it. */
import { mkdtemp, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export interface Stall {
  readonly fromMs: number;
  readonly toMs: number;
}

const INTERVAL_MS = 20;
const PAGE = Buffer.alloc(8192, 1);

/** Runs `work`, and adds each write on the disk that holds `folder` to `stalls`. */
export async function whileProbingDisk<T>(
  folder: string,
  stalls: Stall[],
  work: () => Promise<T>,
): Promise<T> {
  const directory = await mkdtemp(join(folder, 'disk-probe-'));
  const file = await open(join(directory, 'probe'), 'w');
  const end = new AbortController();
  const probe = async (): Promise<void> => {
    while (!end.signal.aborted) {
      const fromMs = performance.now();
      await file.write(PAGE, 0, PAGE.length, 0);
      await file.datasync();
      stalls.push({ fromMs, toMs: performance.now() });
      await sleep(INTERVAL_MS);
    }
  };
  try {
    return (await Promise.all([work().finally(() => end.abort()), probe()]))[0];
  } finally {
    await file.close();
    await rm(directory, { recursive: true });
  }
}

/** Returns how much of the period the probe spent waiting for the disk. */
export const waitedDuring = (stalls: readonly Stall[], period: Stall): number =>
  stalls
    .map(({ fromMs, toMs }) => Math.min(toMs, period.toMs) - Math.max(fromMs, period.fromMs))
    .reduce((sum, overlapMs) => sum + Math.max(0, overlapMs), 0);
