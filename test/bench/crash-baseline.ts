/**
 * Measures the lower bound for failover time. The primary of two plain servers is killed and a
 * script reacts immediately, using the same machine, image and client as the pgswarm benchmark.
 */
import { note } from '../lab/progress';
import { WritingClient } from '../support/client';
import { UnmanagedPair } from './unmanaged-pair';
import { type Place } from './load';
import { summarise, type Summary } from './statistics';

export interface CrashLimit {
  readonly answer: 'restart' | 'promote';
  readonly gap: Summary | null;
  readonly back: Summary | null;
  readonly lost: number;
}

const settleWrites = 100;

/** Measures `n` crashes followed by a restart and `n` followed by a promotion, on one pair. */
export async function measureCrashLimit(place: Place, n: number): Promise<CrashLimit[]> {
  const pair = await UnmanagedPair.start(place);
  try {
    const limits: CrashLimit[] = [];
    for (const answer of ['restart', 'promote'] as const) {
      const crashes = [];
      for (let number = 1; number <= n; number += 1) {
        crashes.push(await crash(pair, answer, `limit_${answer}_${number}`));
        note(
          `baseline, ${answer}: write downtime ${crashes.at(-1)?.gapMs.toFixed(0) ?? ''} ms (${number})`,
        );
      }
      limits.push({
        answer,
        gap: summarise(crashes.map(({ gapMs }) => gapMs)),
        back: summarise(crashes.map(({ backMs }) => backMs)),
        lost: crashes.reduce((sum, { lost }) => sum + lost, 0),
      });
    }
    return limits;
  } finally {
    await pair.remove();
  }
}

async function crash(
  pair: UnmanagedPair,
  answer: CrashLimit['answer'],
  table: string,
): Promise<{ readonly gapMs: number; readonly backMs: number; readonly lost: number }> {
  const client = new WritingClient({ uri: pair.uri, table, stubborn: null });
  try {
    await client.start();
    await client.waitForWrites(settleWrites);
    const sinceMs = client.now();
    const { killMs, readyMs, rejoinMs } = await pair.crash(answer);
    await client.waitForWrites(settleWrites);
    const gapMs = client.longestGap(sinceMs).durationMs;
    await client.stop();
    const { lost } = await client.judge();
    return { gapMs, backMs: killMs + readyMs + rejoinMs, lost };
  } finally {
    await client.stop();
  }
}
