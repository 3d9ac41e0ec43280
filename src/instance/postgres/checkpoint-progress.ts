/** Waits for a checkpoint for as long as it makes progress, however long it takes in total. */

const SAMPLE_INTERVAL_MS = 1000;

export interface CheckpointMonitor {
  /** Whether the checkpointer has done any work since the previous call. */
  hasProgressed(): Promise<boolean>;
  /** Called with the result of each sample, and with false when the wait ends. */
  onSample(hasProgressed: boolean): void;
}

export interface ProgressLimits {
  /** The longest time without progress. */
  readonly stallMs: number;
  /** The longest total time. There is no limit by default. */
  readonly totalMs?: number;
}

/** Returns a monitor that also tells `onStalled` whether the last progress is at least `afterMs` old. */
export function withStallWarning(
  monitor: CheckpointMonitor,
  afterMs: number,
  onStalled: (isStalled: boolean) => void,
): CheckpointMonitor {
  let progressedAtMs = performance.now();
  return {
    hasProgressed: async () => await monitor.hasProgressed(),
    onSample: (hasProgressed) => {
      if (hasProgressed) progressedAtMs = performance.now();
      monitor.onSample(hasProgressed);
      onStalled(performance.now() - progressedAtMs >= afterMs);
    },
  };
}

/**
 * Waits until `work` settles. Returns false if a limit is exceeded first. A sample that blocks, as
 * it can on a hung disk, counts as no progress.
 */
export async function awaitWhileProgressing(
  work: Promise<unknown>,
  monitor: CheckpointMonitor,
  { stallMs, totalMs = Infinity }: ProgressLimits,
): Promise<boolean> {
  const endsAtMs = performance.now() + totalMs;
  let progressedAtMs = performance.now();
  let isSampling = false;
  let isOver = false;
  return await new Promise<boolean>((resolve) => {
    let timer: NodeJS.Timeout | undefined;
    const finish = (hasSettled: boolean): void => {
      if (isOver) return;
      isOver = true;
      clearTimeout(timer);
      monitor.onSample(false);
      resolve(hasSettled);
    };
    const sample = async (): Promise<void> => {
      isSampling = true;
      // If the checkpointer cannot be observed, the wait ends at the limit, which the caller reports.
      const hasProgressed = await monitor.hasProgressed().catch(() => false);
      isSampling = false;
      if (hasProgressed) progressedAtMs = performance.now();
      if (!isOver) monitor.onSample(hasProgressed);
    };
    const leftMs = (): number => Math.min(progressedAtMs + stallMs, endsAtMs) - performance.now();
    const schedule = (): void => {
      timer = setTimeout(tick, Math.min(SAMPLE_INTERVAL_MS, leftMs()));
    };
    const tick = (): void => {
      if (leftMs() <= 0) {
        finish(false);
        return;
      }
      if (isSampling) monitor.onSample(false);
      else void sample();
      schedule();
    };
    const settle = (): void => finish(true);
    work.then(settle, settle);
    schedule();
  });
}
