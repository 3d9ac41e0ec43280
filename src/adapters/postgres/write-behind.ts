/**
 * Flushes a large copy to disk while it is being written. Otherwise, gigabytes of cached pages are
 * flushed at the end, and the commits of other servers on the same disk wait behind them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoreAbortError } from '../abort';
import { runProgram } from './programs';

const PAUSE_MS = 100;
/** A copy that ends sooner is too small to matter. */
const FIRST_PAUSE_MS = 1000;

/** Runs `copy`, which must still sync its own output. `directory` must exist. */
export async function withWriteBehind(
  directory: string,
  copy: () => Promise<unknown>,
): Promise<void> {
  const end = new AbortController();
  const { signal } = end;
  const flush = async (): Promise<void> => {
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = PAUSE_MS) {
      await sleep(pauseMs, undefined, { signal });
      await runProgram('sync', ['--file-system', directory], { binDirectory: '', signal });
    }
  };
  // A failed flush fails the copy, because the kernel may report a lost write only once.
  const results = await Promise.allSettled([
    copy().finally(() => end.abort()),
    flush().catch(ignoreAbortError),
  ]);
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}
