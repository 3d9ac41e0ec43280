/** Detects a pg_basebackup that has stopped making progress. */

/** A clone cannot resume, so it is abandoned only after a long stall. */
const GIVE_UP_MINUTES = 15;
const MINUTE_MS = 60_000;
/** After the last tablespace, pg_basebackup syncs the files, which reports no progress. */
const LAST_LINE = /%\), (\d+)\/\1 tablespace/;

export interface CopyStallWatch {
  /** Call this for each line that pg_basebackup prints. */
  readonly onLine: (line: string) => void;
  readonly stop: () => void;
}

export function watchCopyForStall(handlers: {
  /** Called once for every minute without progress. */
  readonly onStall: (minutes: number) => void;
  readonly onGiveUp: (error: Error) => void;
}): CopyStallWatch {
  let minutes = 0;
  const timer = setInterval(() => {
    minutes += 1;
    if (minutes < GIVE_UP_MINUTES) handlers.onStall(minutes);
    else handlers.onGiveUp(new Error(`received no data for ${minutes} minutes`));
  }, MINUTE_MS);
  const stop = (): void => clearInterval(timer);
  return {
    onLine: (line) => {
      minutes = 0;
      if (LAST_LINE.test(line)) stop();
      else timer.refresh();
    },
    stop,
  };
}
