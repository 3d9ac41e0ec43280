/**
 * Models streaming replication, with a WAL receiver on the standby and a WAL sender on its
 * upstream.
 */
import { getStreamingSource } from '../../../src/core/databases/settings';
import { type SimProcess } from '../kernel/process';
import { type Postgres, type PostgresWorld } from './postgres';
import { contains, type Position } from './wal';

/** Corresponds to `wal_retrieve_retry_interval`. */
const RETRY_MS = 150;
/** The interval for detecting dead connections, which models the timeouts of both ends. */
const WATCH_MS = 1_000;
const TIMEOUT_MS = 5_000;

export class Receiver {
  readonly #own: Postgres;
  readonly #process: SimProcess;
  readonly #world: PostgresWorld;
  #sender: Sender | null = null;
  #isOn = false;
  /** The last connection error; null after a successful connection. */
  failure: string | null = null;
  /** The highest end-of-WAL position that the upstream has announced. */
  upstreamEnd: Position | null = null;

  constructor(own: Postgres, process: SimProcess, world: PostgresWorld) {
    this.#own = own;
    this.#process = process;
    this.#world = world;
  }

  get isStreaming(): boolean {
    return this.#sender !== null;
  }

  begin(): void {
    this.#isOn = true;
    this.#connect();
  }

  end(): void {
    this.#isOn = false;
    this.#sender?.close('standby');
  }

  /** Disconnects if the configured upstream has changed. */
  follow(): void {
    if (this.#sender !== null && this.#sender.upstream.server !== this.#host) {
      this.#sender.close('standby');
    }
  }

  /** Handles a closed connection and schedules a retry. */
  lost(sender: Sender): void {
    if (this.#sender !== sender) return;
    this.#sender = null;
    this.#own.onStreamLost();
    this.#later();
  }

  /** The host name of the configured upstream. */
  get #host(): string | null {
    const upstream = this.#own.data?.upstream ?? null;
    return upstream === null ? null : getStreamingSource(upstream).host;
  }

  #later(): void {
    if (this.#isOn) this.#process.after(RETRY_MS, () => this.#connect());
  }

  #connect(): void {
    if (!this.#isOn || this.#sender !== null) return;
    const host = this.#host;
    const upstream = host === null ? null : this.#world.find(host);
    const { network } = this.#world;
    if (upstream === null) {
      this.#later();
      return;
    }
    if (!network.isOpenBothWays('replication', this.#own.host, upstream.host)) {
      this.failure = 'timeout expired';
      this.#later();
      return;
    }
    if (upstream.process?.isFrozen === true) {
      this.#later();
      return;
    }
    this.failure = upstream.refusal(this.#own);
    if (this.failure !== null) {
      this.#later();
      return;
    }
    const sender = new Sender(upstream, this.#own, this, this.#world);
    this.#sender = sender;
    upstream.attach(sender);
    this.#watch(sender, 0);
  }

  #watch(sender: Sender, silentMs: number): void {
    this.#process.after(WATCH_MS, () => {
      if (this.#sender !== sender) return;
      const isHeard = sender.isConnected && sender.upstream.process?.isFrozen !== true;
      if (!isHeard && silentMs + WATCH_MS >= TIMEOUT_MS) sender.close('standby');
      else this.#watch(sender, isHeard ? 0 : silentMs + WATCH_MS);
    });
  }
}

export class Sender {
  readonly upstream: Postgres;
  /** The standby's name. */
  readonly name: string;
  /** The flush position that the standby has confirmed. */
  flushed: Position;
  sent: Position;
  readonly #downstream: Postgres;
  readonly #receiver: Receiver;
  readonly #upstreamProcess: SimProcess;
  readonly #downstreamProcess: SimProcess;
  readonly #world: PostgresWorld;
  #isInFlight = false;
  #isOpen = true;

  constructor(upstream: Postgres, downstream: Postgres, receiver: Receiver, world: PostgresWorld) {
    if (upstream.process === null || downstream.process === null) throw new Error('not running');
    this.upstream = upstream;
    this.name = downstream.server;
    this.flushed = downstream.end;
    this.sent = downstream.end;
    this.#downstream = downstream;
    this.#receiver = receiver;
    this.#upstreamProcess = upstream.process;
    this.#downstreamProcess = downstream.process;
    this.#world = world;
    this.#watch(0);
  }

  /** Whether each end would notice if the other closed the connection. */
  get isConnected(): boolean {
    const { network, isHostUp } = this.#world;
    const hosts = [this.upstream.host, this.#downstream.host] as const;
    return this.#isOpen && hosts.every(isHostUp) && network.isOpenBothWays('replication', ...hosts);
  }

  /** If the other end cannot be told, it keeps the connection until its own timeout. */
  close(end: 'upstream' | 'standby'): void {
    const { isConnected } = this;
    this.#isOpen = false;
    if (isConnected || end === 'upstream') this.upstream.detach(this);
    if (isConnected || end === 'standby') this.#receiver.lost(this);
  }

  /** Models `wal_sender_timeout`. */
  #watch(silentMs: number): void {
    this.#upstreamProcess.after(WATCH_MS, () => {
      if (!this.upstream.senders.includes(this)) return;
      const isHeard = this.isConnected && !this.#downstreamProcess.isFrozen;
      if (!isHeard && silentMs + WATCH_MS >= TIMEOUT_MS) this.close('upstream');
      else this.#watch(isHeard ? 0 : silentMs + WATCH_MS);
    });
  }

  /** Sends pending WAL, unless a message is already in flight. */
  pump(): void {
    const target = this.upstream.end;
    if (!this.#isOpen || this.#isInFlight || contains(this.sent, target)) return;
    this.#isInFlight = true;
    this.sent = target;
    this.#message(this.upstream, this.#downstream, this.#downstreamProcess, () => {
      this.#receiver.upstreamEnd = target;
      this.#downstreamProcess.after(this.#downstream.temper.flushMs, () => {
        const { disk } = this.#downstream;
        disk.whenUnblocked(this.#downstreamProcess, () => {
          if (disk.state === 'failing') this.close('standby');
          if (!this.#isOpen) return;
          this.#downstream.receive(target);
          this.#confirm(target);
        });
      });
    });
  }

  #confirm(target: Position): void {
    this.#message(this.#downstream, this.upstream, this.#upstreamProcess, () => {
      this.flushed = target;
      this.#isInFlight = false;
      this.upstream.release();
      this.pump();
    });
  }

  #message(from: Postgres, to: Postgres, process: SimProcess, act: () => void): void {
    this.#world.network.send('replication', from.host, to.host, () => {
      process.after(0, () => {
        if (this.#isOpen) act();
      });
    });
  }
}
