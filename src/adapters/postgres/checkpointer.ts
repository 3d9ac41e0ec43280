/**
 * Observes the checkpointer through `/proc`, which also works during a shutdown, when PostgreSQL
 * accepts no queries.
 */
import { findCheckpointers, readProcessFile } from './processes';

/** The states `running` and `waiting for the disk` in `/proc/PID/stat` (proc_pid_stat(5)). */
const BUSY_STATE = /\) [RD] /;
const WRITE_CALLS = /^syscw: (\d+)$/m;

/**
 * Returns a function that tells whether the checkpointer has written anything since the previous
 * call, or is working now. The latter covers long `fsync` calls, which change no counter.
 */
export function createCheckpointerProbe(dataDirectory: string): () => Promise<boolean> {
  let pid: number | undefined;
  let writeCalls: string | undefined;
  return async () => {
    pid ??= (await findCheckpointers(dataDirectory))[0];
    if (pid === undefined) return false;
    const [stat, io] = [await readProcessFile(pid, 'stat'), await readProcessFile(pid, 'io')];
    const previous = writeCalls;
    writeCalls = WRITE_CALLS.exec(io)?.[1];
    if (stat === '') pid = undefined;
    const hasWritten =
      previous !== undefined && writeCalls !== undefined && writeCalls !== previous;
    return hasWritten || BUSY_STATE.test(stat);
  };
}
