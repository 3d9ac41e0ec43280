/**
 * A discrete-event scheduler. Each event runs to completion, including its microtasks, before the
 * next one starts. All simulated activity happens within events.
 */
import { type SimProcess } from './process';

export interface SimEvent {
  atMs: number;
  /** Simultaneous events run in the order in which they were scheduled. */
  order: number;
  /** The process that runs the event, or null for the simulation itself. */
  readonly process: SimProcess | null;
  readonly act: () => void;
  isCancelled: boolean;
  /** The machine's total suspended time when the event was scheduled. */
  lostMs: number;
}

export class Scheduler {
  readonly #queue: SimEvent[] = [];
  #nowMs = 0;
  #order = 0;
  #current: SimProcess | null = null;
  #isStopped = false;
  #eventsRun = 0;

  /** The global simulation time, which simulated processes cannot read. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /** The process that is currently running. */
  get current(): SimProcess | null {
    return this.#current;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  get eventsRun(): number {
    return this.#eventsRun;
  }

  after(delayMs: number, act: () => void, process: SimProcess | null = null): SimEvent {
    const atMs = this.#nowMs + Math.max(0, delayMs);
    const lostMs = process?.clock.lostMs ?? 0;
    const event = { atMs, order: (this.#order += 1), process, act, isCancelled: false, lostMs };
    this.#push(event);
    return event;
  }

  /** Stops the simulation after the current event. */
  stop(): void {
    this.#isStopped = true;
  }

  async runFor(durationMs: number): Promise<void> {
    await this.runUntil(this.#nowMs + durationMs);
  }

  async runUntil(endMs: number): Promise<void> {
    // Continue as a microtask, so that `drained` waits for all other microtasks.
    await Promise.resolve();
    for (;;) {
      const event = this.#queue[0];
      if (event === undefined || event.atMs > endMs || this.#isStopped) break;
      this.#pop();
      if (event.isCancelled || this.#postpone(event)) continue;
      this.#nowMs = event.atMs;
      await this.#run(event);
    }
    if (!this.#isStopped) this.#nowMs = Math.max(this.#nowMs, endMs);
  }

  /** Postpones a timer by the time that its machine was suspended. */
  #postpone(event: SimEvent): boolean {
    const { process, atMs } = event;
    if (process === null || process.isFrozen) return false;
    const { lostMs } = process.clock;
    if (lostMs <= event.lostMs) return false;
    const lateMs = lostMs - event.lostMs;
    event.atMs = Math.max(this.#nowMs, atMs + lateMs);
    event.lostMs = lostMs;
    this.#push(event);
    return true;
  }

  async #run(event: SimEvent): Promise<void> {
    const { process, act } = event;
    if (process === null) {
      act();
    } else if (process.isFrozen) {
      process.hold(event);
      return;
    } else if (process.isAlive) {
      this.#current = process;
      act();
      if (process.runsCode) await drained();
      this.#current = null;
    }
    this.#eventsRun += 1;
  }

  /** Reschedules the events that a frozen process missed, in their original order. */
  resume(held: readonly SimEvent[]): void {
    for (const event of held) {
      if (event.isCancelled || this.#postpone(event)) continue;
      event.atMs = this.#nowMs;
      event.order = this.#order += 1;
      this.#push(event);
    }
  }

  #push(event: SimEvent): void {
    const queue = this.#queue;
    let index = queue.push(event) - 1;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (isEarlier(queue[parent]!, event)) break;
      queue[index] = queue[parent]!;
      index = parent;
    }
    queue[index] = event;
  }

  #pop(): void {
    const queue = this.#queue;
    const last = queue.pop();
    if (last === undefined || queue.length === 0) return;
    let index = 0;
    for (;;) {
      let child = 2 * index + 1;
      if (child >= queue.length) break;
      const right = queue[child + 1];
      if (right !== undefined && isEarlier(right, queue[child]!)) child += 1;
      if (isEarlier(last, queue[child]!)) break;
      queue[index] = queue[child]!;
      index = child;
    }
    queue[index] = last;
  }
}

const isEarlier = (a: SimEvent, b: SimEvent): boolean =>
  a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);

/** Resolves once the microtask queue is empty, which is when Node.js processes its tick queue. */
const drained = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));
