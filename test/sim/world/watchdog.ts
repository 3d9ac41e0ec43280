/** Models the watchdog, a separate process in the instance manager's container. */
import { type Watchdog } from '../../../src/instance/lease/watchdog';
import { type SimProcess } from '../kernel/process';
import { type SimEvent } from '../kernel/scheduler';
import { type Postgres } from './postgres';

/** The watchdog's polling interval, which bounds its reaction time after a suspension. */
export const TICK_MS = 50;
/** The startup time of Node.js. */
const BOOT_MS = 120;

export class SimWatchdog implements Watchdog {
  readonly #process: SimProcess;
  readonly #manager: SimProcess;
  readonly #postgres: Postgres;
  readonly #onChange: () => void;
  #isReady = false;
  #deadlineMs = Infinity;
  #event: SimEvent | null = null;

  constructor(process: SimProcess, manager: SimProcess, postgres: Postgres, onChange: () => void) {
    this.#process = process;
    this.#manager = manager;
    this.#postgres = postgres;
    this.#onChange = onChange;
    this.#boot();
    const { clock } = process;
    const look = (): void => {
      process.after(TICK_MS - (clock.monotonicMs() % TICK_MS), () => this.#arm());
    };
    process.onEnd(clock.onResume(look));
  }

  get isAlive(): boolean {
    return this.#isReady;
  }

  setDeadline(deadlineMs: number): void {
    if (deadlineMs === this.#deadlineMs) return;
    this.#deadlineMs = deadlineMs;
    if (this.#isReady) this.#arm();
  }

  release(): void {
    this.setDeadline(Infinity);
  }

  close(): void {
    this.#isReady = false;
    this.#disarm();
  }

  #boot(): void {
    this.#process.after(BOOT_MS, () => {
      this.#isReady = true;
      this.#arm();
      this.#manager.after(1, () => this.#onChange());
    });
  }

  #arm(): void {
    this.#disarm();
    if (this.#deadlineMs === Infinity || !this.#isReady) return;
    const { clock } = this.#process;
    const leftMs = clock.trueMs(this.#deadlineMs - clock.boottimeMs());
    this.#event = this.#process.after(leftMs, () => this.#postgres.kill('killed by the watchdog'));
  }

  #disarm(): void {
    if (this.#event !== null) this.#event.isCancelled = true;
    this.#event = null;
  }
}
