/** Tells a hung process from one that is only slow, which a restart would not help. */
import { type ActivityFinding } from '../../model/protocol';

export interface UnansweredProbe {
  /** The process state from `/proc/PID/status`, such as `S`. */
  readonly state: string;
  /** How often the process has been scheduled. */
  readonly switches: number;
}

/** Probes are counted instead of seconds, so that a pause of the whole node counts only once. */
export const PROBES_UNTIL_REPORTED = 2;
export const PROBES_UNTIL_HUNG = 4;

/**
 * Sleeping, stopped and traced. A runnable process lacks CPU time, and one that waits for the disk
 * is the disk monitor's concern.
 */
const IDLE_STATES = ['S', 'T', 't'];

/** Whether the process has not run at all during the latest of these consecutive probes. */
export function isProcessHung(probes: readonly UnansweredProbe[]): boolean {
  const latest = probes.slice(-PROBES_UNTIL_HUNG);
  return (
    latest.length === PROBES_UNTIL_HUNG &&
    latest.every(
      ({ state, switches }) => IDLE_STATES.includes(state) && switches === latest[0]?.switches,
    )
  );
}

export const PROCESS_STOPPED_REASON = 'ProcessStopped';

/** These processes may sleep for long, so only a signal or a debugger is certain to have stopped one. */
export const findStoppedProcess = (
  { pid, type }: { readonly pid: number; readonly type: string },
  { state }: UnansweredProbe,
): ActivityFinding | null =>
  state === 'T' || state === 't'
    ? {
        reason: PROCESS_STOPPED_REASON,
        message: `the ${type} process (PID ${pid}) is stopped. pgswarm resumes it, unless a debugger is attached.`,
      }
    : null;
