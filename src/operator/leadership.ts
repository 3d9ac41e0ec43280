/**
 * Runs leader election for this operator. Reads and writes the leader record as decided by
 * `core/failover/leadership`, and reports when leadership is gained or lost.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { type Log } from '../adapters/log';
import { answerWithin } from '../adapters/time-limit';
import { messageOf, OperatingError } from '../core/errors';
import {
  decideLeadership,
  lastEpochIn,
  LEADERSHIP_TIMING,
  leadershipLeftMs,
  released,
  renewed,
  takenOver,
  type LeaderRecord,
  type LeadershipTiming,
  type Reign,
  type Self,
} from '../core/failover/leadership';
import { LEADER_RECORD } from '../core/names';
import { type Clock, type Store, type StoredRecord } from '../core/ports';
import { ignoreAbort } from '../adapters/abort';

export interface LeadershipPorts {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Log;
  /** The holder ID is unique per process, so a restarted operator counts as a different one. */
  readonly self: Self;
  readonly onLead: (epoch: number, areLeasesOver: boolean) => void;
  /** The operator must have stopped acting as leader by the time this returns. */
  readonly onLose: (because: string) => void;
  readonly timing?: LeadershipTiming;
}

/** A short delay after a write conflict, to retry promptly without spinning. */
const LOST_RACE_PAUSE_MS = 50;

/** The latest leader record that this operator read or wrote. */
interface Seen {
  readonly record: StoredRecord<LeaderRecord> | null;
  readonly firstSeenMs: number;
}

export class Leadership {
  readonly #ports: LeadershipPorts;
  readonly #timing: LeadershipTiming;
  readonly #stop = new AbortController();
  #loop: Promise<void> = Promise.resolve();
  /** Null if the record must be read again. */
  #seen: Seen | null = null;
  #reign: Reign | null = null;
  /** The highest epoch in any leader record that this operator read or wrote. */
  #lastEpoch = 0;
  /** The latest time at which leases from the previous period of leadership can expire. */
  #leasesEndMs = 0;
  #handTo: { readonly node: string; readonly isStillFit: () => boolean } | null = null;
  #deadline: NodeJS.Timeout | null = null;
  #trouble: string | null = null;

  constructor(ports: LeadershipPorts) {
    this.#ports = ports;
    this.#timing = ports.timing ?? LEADERSHIP_TIMING;
  }

  start(): void {
    this.#loop = this.#run();
  }

  /** Checks the clock, so the result is correct even right after the process was frozen. */
  isLeading(): boolean {
    return this.leftMs() > 0;
  }

  /** Returns the remaining time as leader if all further renewals fail. No lease may exceed it. */
  leftMs(): number {
    if (this.#reign === null) return 0;
    return Math.max(0, leadershipLeftMs(this.#reign, this.#nowMs(), this.#timing));
  }

  /** Returns the last known `host:port` of the leader, or null if there is none. */
  leaderAddress(): string | null {
    if (this.isLeading()) return this.#ports.self.address;
    const record = this.#seen?.record?.value;
    const isNobody =
      record === undefined || record.released || record.holder === this.#ports.self.holder;
    return isNobody ? null : record.address;
  }

  /**
   * Stops leading permanently, then releases the record so a follower can take over immediately.
   */
  async release(): Promise<void> {
    this.#stop.abort();
    const reign = this.#reign;
    this.#lose('This operator is shutting down.');
    await this.#loop;
    await this.#releaseRecord(reign, null);
  }

  /**
   * Hands leadership to the operator on `node` in the next iteration, if `isStillFit` holds then.
   */
  handOver(node: string, isStillFit: () => boolean): void {
    this.#handTo = { node, isStillFit };
  }

  async #releaseRecord(reign: Reign | null, handedTo: string | null): Promise<void> {
    const { store, log } = this.#ports;
    const record = this.#seen?.record;
    if (reign === null || record?.value.epoch !== reign.epoch) return;
    this.#seen = null;
    try {
      await this.#bounded(store.update(record, released(record.value, handedTo)));
    } catch (error) {
      // A follower will take over when the leadership expires.
      log.info('Could not release the leadership', { message: messageOf(error) });
    }
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const startedMs = this.#nowMs();
      await this.#turn();
      const waitMs = Math.max(LOST_RACE_PAUSE_MS, startedMs + this.#beatMs() - this.#nowMs());
      await pause(waitMs, undefined, { signal }).catch(ignoreAbort);
    }
  }

  #beatMs(): number {
    if (this.#seen === null && this.#trouble === null) return LOST_RACE_PAUSE_MS;
    return this.#reign === null ? this.#timing.lookEveryMs : this.#timing.renewEveryMs;
  }

  async #turn(): Promise<void> {
    try {
      await this.#leaveIfAsked();
      if (this.#stop.signal.aborted) return;
      // The leader already has the current record. Skipping the read makes its renewal earlier.
      if (this.#seen === null || this.#reign === null) await this.#look();
      await this.#move();
      this.#trouble = null;
    } catch (error) {
      if (!(error instanceof OperatingError) || error.kind !== 'stale') {
        this.#report(error);
        return;
      }
      // The conflicting write was another operator's, or our own whose response was lost.
      this.#seen = null;
      this.#trouble = null;
    }
  }

  async #move(): Promise<void> {
    const { self, clock, log } = this.#ports;
    const record = this.#seen?.record ?? null;
    const move = decideLeadership(
      {
        self,
        record: record?.value ?? null,
        firstSeenMs: this.#seen?.firstSeenMs ?? 0,
        reign: this.#reign,
        ownLeasesEndMs: this.#leasesEndMs,
        nowMs: clock.monotonicMs(),
      },
      this.#timing,
    );
    switch (move.kind) {
      case 'follow':
        return;
      case 'standDown':
        this.#lose(move.because);
        return;
      case 'renew':
        if (record !== null) await this.#renew(record);
        return;
      case 'takeOver':
        log.info('Taking over as the leading operator', { because: move.because });
        await this.#takeOver(record, move.areLeasesOver);
        return;
    }
  }

  /**
   * Performs a requested handover, unless the store is failing. The release could not be written
   * then, which would leave no operator leading.
   */
  async #leaveIfAsked(): Promise<void> {
    const asked = this.#handTo;
    this.#handTo = null;
    if (asked === null || this.#trouble !== null || this.#seen === null) return;
    if (asked.isStillFit()) await this.#leaveTo(asked.node);
  }

  async #leaveTo(node: string): Promise<void> {
    const reign = this.#reign;
    this.#lose(
      `Handing over leadership to the operator on ${node}, which is a more suitable node.`,
    );
    await this.#releaseRecord(reign, node);
  }

  async #look(): Promise<void> {
    const record = await this.#bounded(this.#ports.store.read<LeaderRecord>(LEADER_RECORD));
    this.#lastEpoch = Math.max(this.#lastEpoch, record?.value.epoch ?? 0);
    // Read the clock after the response arrives, so that the timestamp is never earlier than the
    // start of the observed renewal.
    if (this.#seen === null || this.#seen.record?.version !== record?.version) {
      this.#seen = { record, firstSeenMs: this.#nowMs() };
    }
  }

  async #renew(record: StoredRecord<LeaderRecord>): Promise<void> {
    const startedMs = this.#nowMs();
    const written = await this.#bounded(this.#ports.store.update(record, renewed(record.value)));
    this.#seen = { record: written, firstSeenMs: this.#nowMs() };
    // If leadership expired while the write was in flight, the renewal does not restore it.
    if (this.#reign !== null) this.#reignFrom({ ...this.#reign, renewedAtMs: startedMs });
  }

  async #takeOver(
    record: StoredRecord<LeaderRecord> | null,
    areLeasesOver: boolean,
  ): Promise<void> {
    const { store, self, onLead, log } = this.#ports;
    const startedMs = this.#nowMs();
    // Record the outstanding leases before writing. If the response is lost, this operator later
    // finds its own record and must still wait for them.
    if (!areLeasesOver) {
      this.#leasesEndMs = Math.max(this.#leasesEndMs, startedMs + this.#timing.leaseMs);
    }
    const others = record === null ? await this.#bounded(store.list()) : [];
    const lastEpoch = Math.max(this.#lastEpoch, lastEpochIn(others.map(({ value }) => value)));
    const next = takenOver(record?.value ?? null, self, lastEpoch);
    const written = await this.#bounded(
      record === null ? store.create(LEADER_RECORD, next) : store.update(record, next),
    );
    this.#seen = { record: written, firstSeenMs: this.#nowMs() };
    if (this.#stop.signal.aborted) return;
    this.#lastEpoch = next.epoch;
    this.#reignFrom({ epoch: next.epoch, renewedAtMs: startedMs });
    log.info('This operator is now the leader', { leaderEpoch: next.epoch });
    onLead(next.epoch, areLeasesOver);
  }

  #reignFrom(reign: Reign): void {
    this.#reign = reign;
    if (this.#deadline !== null) clearTimeout(this.#deadline);
    this.#deadline = setTimeout(
      () => {
        // Timers can fire slightly early, so check the clock.
        if (this.isLeading()) this.#reignFrom(reign);
        else this.#lose('The leadership expired before it could be renewed.');
      },
      leadershipLeftMs(reign, this.#nowMs(), this.#timing),
    );
  }

  #lose(because: string): void {
    if (this.#deadline !== null) clearTimeout(this.#deadline);
    this.#deadline = null;
    if (this.#reign === null) return;
    this.#leasesEndMs = this.#reign.renewedAtMs + this.#timing.leaseMs;
    this.#reign = null;
    this.#handTo = null;
    this.#ports.log.info('This operator is no longer the leader', { because });
    this.#ports.onLose(because);
  }

  /** Logs an error only when it changes, because a Raft outage can last for many iterations. */
  #report(error: unknown): void {
    const message = messageOf(error);
    if (message !== this.#trouble) {
      this.#ports.log.warn('Could not access the leader record; retrying', { message });
    }
    this.#trouble = message;
  }

  async #bounded<T>(answer: Promise<T>): Promise<T> {
    const { callTimeoutMs } = this.#timing;
    return await answerWithin(callTimeoutMs, answer, () => {
      const text = `The request to the Swarm store timed out after ${callTimeoutMs} ms.`;
      return new OperatingError('transient', 'StoreTimeout', text);
    });
  }

  #nowMs(): number {
    return this.#ports.clock.monotonicMs();
  }
}
