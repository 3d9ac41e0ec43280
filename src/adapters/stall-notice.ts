import { STALL_NOTICE_MS } from '../core/base/remaining-time';

export interface StallNotice {
  /** Reports progress, and restarts the timer. */
  report(message: string, estimate: string): void;
  stop(): void;
}

/** Passes progress messages on, and replaces the estimate with a notice if they stop arriving. */
export function createStallNotice(onMessage: (message: string) => void): StallNotice {
  let timer: NodeJS.Timeout | undefined;
  const stop = (): void => clearInterval(timer);
  return {
    report: (message, estimate) => {
      stop();
      onMessage(message + estimate);
      let idleMs = 0;
      timer = setInterval(() => {
        idleMs += STALL_NOTICE_MS;
        onMessage(`${message}, no progress for ${idleMs / 1000} s`);
      }, STALL_NOTICE_MS);
    },
    stop,
  };
}
