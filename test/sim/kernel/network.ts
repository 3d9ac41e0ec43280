/**
 * Simulates messages between machines, with delay, reordering, loss and TCP-like retransmission. A
 * request can therefore arrive long after its sender has timed out.
 */
import { type Random } from './random';
import { type Scheduler } from './scheduler';

/** The kind of traffic. A fault can affect individual channels. */
export type Channel = 'control' | 'peers' | 'replication' | 'raft' | 'small-probe' | 'full-probe';

/** The traffic on the overlay network that needs full-size packets. */
export const FULL_SIZE_TRAFFIC: readonly Channel[] = [
  'control',
  'peers',
  'replication',
  'full-probe',
];
export const OVERLAY_TRAFFIC: readonly Channel[] = [...FULL_SIZE_TRAFFIC, 'small-probe'];

/** Blocks traffic in one direction. A null field matches everything. */
export interface Cut {
  readonly channels: readonly Channel[] | null;
  readonly from: string | null;
  readonly to: string | null;
}

interface Message {
  readonly channel: Channel;
  readonly from: string;
  readonly to: string;
  readonly deliver: () => void;
}

export interface NetworkConditions {
  /** The median message latency. */
  readonly delayMs: number;
  /** The fraction of messages that must be retransmitted. */
  readonly loss: number;
}

const FAIR: NetworkConditions = { delayMs: 0.5, loss: 0 };
/** The initial retransmission timeout, which doubles with each attempt. */
const RETRANSMIT_MS = 200;
/** The message is dropped after this many attempts. */
const ATTEMPTS_MAX = 7;

export class Network {
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  readonly #cuts = new Set<Cut>();
  #weather = FAIR;

  constructor(scheduler: Scheduler, random: Random) {
    this.#scheduler = scheduler;
    this.#random = random;
  }

  isOpen(channel: Channel, from: string, to: string): boolean {
    for (const cut of this.#cuts) {
      if (cut.channels !== null && !cut.channels.includes(channel)) continue;
      if (cut.from !== null && cut.from !== from) continue;
      if (cut.to !== null && cut.to !== to) continue;
      if (from !== to) return false;
    }
    return true;
  }

  isOpenBothWays(channel: Channel, a: string, b: string): boolean {
    return this.#cuts.size === 0 || (this.isOpen(channel, a, b) && this.isOpen(channel, b, a));
  }

  /** Blocks traffic and returns a function that unblocks it. */
  cut(cut: Cut): () => void {
    this.#cuts.add(cut);
    return () => this.#cuts.delete(cut);
  }

  set weather(weather: NetworkConditions | null) {
    this.#weather = weather ?? FAIR;
  }

  delayMs(): number {
    const { delayMs } = this.#weather;
    // Latency is usually close to the median, and occasionally ten times higher.
    return delayMs * (this.#random.chance(0.05) ? 10 : 1) * (0.5 + this.#random.next());
  }

  /** Whether a packet that is not retransmitted arrives. */
  delivers(channel: Channel, from: string, to: string): boolean {
    const { loss } = this.#weather;
    return this.isOpen(channel, from, to) && (loss === 0 || !this.#random.chance(loss));
  }

  /** Calls `deliver` at most once, outside any simulated process. */
  send(channel: Channel, from: string, to: string, deliver: () => void): void {
    this.#attempt({ channel, from, to, deliver }, 1);
  }

  #attempt(message: Message, attempt: number): void {
    const { channel, from, to, deliver } = message;
    const isLost = from !== to && this.#random.chance(this.#weather.loss);
    if (!isLost && this.isOpen(channel, from, to)) {
      this.#scheduler.after(this.delayMs(), () => {
        if (this.isOpen(channel, from, to)) deliver();
        else this.#again(message, attempt);
      });
    } else {
      this.#again(message, attempt);
    }
  }

  #again(message: Message, attempt: number): void {
    if (attempt >= ATTEMPTS_MAX) return;
    const waitMs = RETRANSMIT_MS * 2 ** (attempt - 1);
    this.#scheduler.after(waitMs, () => this.#attempt(message, attempt + 1));
  }
}
