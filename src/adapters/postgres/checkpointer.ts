/**
 * Observes the checkpointer through `/proc`, which also works during a shutdown, when PostgreSQL
 * accepts no queries.
 */
import { findCheckpointers, readProcessFile } from './processes';

/** The states `running` and `waiting for the disk` in `/proc/PID/stat` (proc_pid_stat(5)). */
const BUSY_STATE = /\) [RD] /;
const WRITE_CALLS = /^syscw: (\d+)$/m;
/** After this time, a checkpointer that has neither written nor been idle is assumed to be hung. */
const BUSY_MAX_MS = 10 * 60_000;

/**
 * Returns a function that tells whether the checkpointer has written anything since the previous
 * call, or is working now. The latter covers long `fsync` calls, which change no counter.
 */
export function createCheckpointerProbe(
  dataDirectory: string,
  processes = { findCheckpointers, readProcessFile },
): () => Promise<boolean> {
  let pid: number | undefined;
  let writeCalls: string | undefined;
  let busySinceMs = performance.now();
  return async () => {
    pid ??= (await processes.findCheckpointers(dataDirectory))[0];
    if (pid === undefined) return false;
    const [stat, io] = [
      await processes.readProcessFile(pid, 'stat'),
      await processes.readProcessFile(pid, 'io'),
    ];
    const previous = writeCalls;
    writeCalls = WRITE_CALLS.exec(io)?.[1];
    if (stat === '') pid = undefined;
    const hasWritten =
      previous !== undefined && writeCalls !== undefined && writeCalls !== previous;
    const isBusy = BUSY_STATE.test(stat);
    if (hasWritten || !isBusy) busySinceMs = performance.now();
    return hasWritten || (isBusy && performance.now() - busySinceMs < BUSY_MAX_MS);
  };
}
