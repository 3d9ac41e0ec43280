/**
 * Observes a standby that accepts no connections (`hot_standby = off`), using its control file and
 * its requests for archived WAL. Both give a lower bound on the replay position.
 */
import { statfs } from 'node:fs/promises';
import { readStandbyControlData } from '../../adapters/postgres/standby-timeline';
import { type Log } from '../../adapters/log';
import { errorMessage } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { along } from '../../core/postgres/position';
import { type StandbyReport } from '../../core/model/protocol';

const POLL_INTERVAL_MS = 1000;

export interface WarmStandbyObserverOptions {
  /** The data directory. */
  readonly directory: string;
  readonly binDirectory: string;
  /** The LSN up to which archived WAL has been replayed, or null if unknown. */
  readonly shippedLsn: () => Lsn | null;
  readonly log: Log;
  readonly onChange: () => void;
}

export class WarmStandbyObserver {
  readonly #options: WarmStandbyObserverOptions;
  #report: StandbyReport | null = null;
  #timer: NodeJS.Timeout | undefined;
  #hasEnded = false;

  constructor(options: WarmStandbyObserverOptions) {
    this.#options = options;
  }

  /**
   * The latest standby report, or null if the observer is stopped or the control data is
   * unreadable.
   */
  get report(): StandbyReport | null {
    return this.#report;
  }

  /** Polls once immediately, then continues in the background until `end` is called. */
  async begin(): Promise<void> {
    if (this.#hasEnded) return;
    this.#timer = setInterval(() => void this.observe(), POLL_INTERVAL_MS);
    await this.observe();
  }

  end(): void {
    clearInterval(this.#timer);
    this.#hasEnded = true;
    this.#report = null;
  }

  async observe(): Promise<void> {
    const { directory, binDirectory, shippedLsn, log, onChange } = this.#options;
    try {
      const control = await readStandbyControlData(directory, binDirectory);
      const { systemIdentifier, timeline, endLsn } = control;
      const { bavail, bsize } = await statfs(directory);
      if (this.#hasEnded) return;
      this.#report = {
        state: 'standby',
        isWarm: true,
        systemIdentifier,
        timeline,
        receivedLsn: null,
        replayedLsn: along(control).furthest(endLsn, shippedLsn()),
        redoLsn: control.checkpointLsn,
        upstreamLsn: null,
        receiver: null,
        pendingRestart: [],
        freeBytes: bavail * bsize,
      };
    } catch (error) {
      log.warn("Could not read the warm standby's control data", { error: errorMessage(error) });
      this.#report = null;
    }
    onChange();
  }
}
