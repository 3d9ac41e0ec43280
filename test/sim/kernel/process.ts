/** Simulates a process that can be frozen, thawed and killed. */
import { type Scheduler, type SimEvent } from './scheduler';

/** The clocks of one machine, shared by all of its processes. */
export class MachineClock {
  readonly #scheduler: Scheduler;
  /** The initial value of the monotonic clock. */
  readonly #bootMs: number;
  readonly #rate: number;
  #wallOffsetMs = 0;
  /** The total time spent suspended, as of the last resume. */
  #lostMs = 0;
  #stoppedAtMs: number | null = null;
  readonly #listeners = new Set<() => void>();

  constructor(scheduler: Scheduler, bootMs: number, driftPpm: number) {
    this.#scheduler = scheduler;
    this.#bootMs = bootMs;
    this.#rate = 1 + driftPpm / 1_000_000;
  }

  /** Models CLOCK_MONOTONIC, which stops while the machine is suspended. */
  monotonicMs(): number {
    const nowMs = this.#stoppedAtMs ?? this.#scheduler.nowMs;
    return this.#bootMs + (nowMs - this.#lostMs) * this.#rate;
  }

  /** Models CLOCK_BOOTTIME, which includes time spent suspended. */
  boottimeMs(): number {
    return this.#bootMs + this.#scheduler.nowMs * this.#rate;
  }

  /** Suspends the machine, which stops its timers. */
  suspend(): void {
    this.#stoppedAtMs ??= this.#scheduler.nowMs;
  }

  resume(): void {
    if (this.#stoppedAtMs !== null) this.#lostMs += this.#scheduler.nowMs - this.#stoppedAtMs;
    this.#stoppedAtMs = null;
    for (const tell of this.#listeners) tell();
  }

  /** Registers a listener for processes that poll the clock. Returns a function that removes it. */
  onResume(tell: () => void): () => void {
    this.#listeners.add(tell);
    return () => this.#listeners.delete(tell);
  }

  /**
   * The suspended time that precedes a new timer. It is infinite during a suspension, so that
   * timers set then are not postponed.
   */
  get lostMs(): number {
    return this.#stoppedAtMs === null ? this.#lostMs : Infinity;
  }

  /** Converts a duration on this drifting clock to simulation time. */
  trueMs(milliseconds: number): number {
    return milliseconds / this.#rate;
  }

  wallMs(): number {
    return EPOCH_MS + this.#scheduler.nowMs * this.#rate + this.#wallOffsetMs;
  }

  /** Steps the wall clock. */
  jumpWall(milliseconds: number): void {
    this.#wallOffsetMs += milliseconds;
  }
}

const EPOCH_MS = Date.UTC(2026, 0, 1);

export class SimProcess {
  readonly name: string;
  /** The machine's name on the simulated network. */
  readonly host: string;
  readonly clock: MachineClock;
  /** Whether the process runs production code, whose promises must settle after every event. */
  readonly runsCode: boolean;
  readonly #scheduler: Scheduler;
  readonly #held: SimEvent[] = [];
  readonly #ends = new Set<() => void>();
  #freezes = 0;
  #isAlive = true;

  constructor(
    scheduler: Scheduler,
    identity: {
      readonly name: string;
      readonly host: string;
      readonly clock: MachineClock;
      readonly runsCode: boolean;
    },
  ) {
    this.#scheduler = scheduler;
    this.name = identity.name;
    this.host = identity.host;
    this.clock = identity.clock;
    this.runsCode = identity.runsCode;
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  get isFrozen(): boolean {
    return this.#freezes > 0 && this.#isAlive;
  }

  /** Schedules `act` after `delayMs` of simulation time. */
  after(delayMs: number, act: () => void): SimEvent {
    return this.#scheduler.after(delayMs, act, this);
  }

  /** Freezes are counted, because several faults can freeze a process at once. */
  freeze(): void {
    this.#freezes += 1;
  }

  thaw(): void {
    this.#freezes -= 1;
    if (this.#freezes === 0) this.#scheduler.resume(this.#held.splice(0));
  }

  hold(event: SimEvent): void {
    this.#held.push(event);
  }

  /** Kills the process and discards its pending events. */
  kill(): void {
    if (!this.#isAlive) return;
    this.#isAlive = false;
    this.#held.length = 0;
    for (const end of this.#ends) end();
    this.#ends.clear();
  }

  /** Registers cleanup for when the process exits. Returns a function that unregisters it. */
  onEnd(end: () => void): () => void {
    this.#ends.add(end);
    return () => this.#ends.delete(end);
  }
}
