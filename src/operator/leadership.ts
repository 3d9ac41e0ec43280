/**
 * Runs leader election for this operator. Reads and writes the leader record as decided by
 * `core/availability/failover/leadership`, and reports when leadership is gained or lost.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { type Log } from '../adapters/log';
import { awaitWithTimeout } from '../adapters/timeout';
import { errorMessage, OperatingError } from '../core/base/errors';
import {
  chooseLeaderLeaseMs,
  decideLeadership,
  declareLeaderLease,
  highestLeaderEpoch,
  LEADERSHIP_TIMING,
  remainingLeadershipMs,
  releaseLeaderRecord,
  renewLeaderRecord,
  claimLeaderRecord,
  type LeaderRecord,
  type LeadershipTiming,
  type LeadershipPeriod,
  type OperatorIdentity,
  type RenewalDelay,
  SLOW_RENEWAL_MEMORY_MS,
} from '../core/availability/failover/leadership';
import { LEADER_RECORD_NAME } from '../core/base/names';
import { type Clock, type Store, type StoredRecord } from '../core/model/ports';
import { ignoreAbortError } from '../adapters/abort';
import { type Resignation } from '../core/availability/overlay/resignation';
import { alignDelay } from '../adapters/align-delay';

export interface LeaderElectionPorts {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Log;
  /**
   * The holder ID is unique to each process, so a restarted operator is treated as a new candidate.
   */
  readonly self: OperatorIdentity;
  readonly onElected: (epoch: number, haveLeasesExpired: boolean) => void;
  /**
   * Called when leadership is lost. The operator must stop acting as leader before this callback
   * returns.
   */
  readonly onLeadershipLost: (because: string) => void;
  /** Whether this operator lacks the root key, or reaches no other operator. */
  readonly isImpaired?: () => boolean;
  readonly timing?: LeadershipTiming;
}

interface Handover extends Resignation {
  readonly isStillEligible: () => boolean;
}

/** A short delay after a write conflict, to retry promptly without spinning. */
const LOST_RACE_PAUSE_MS = 50;

/** The latest leader record that this operator read or wrote. */
interface ObservedRecord {
  readonly record: StoredRecord<LeaderRecord> | null;
  readonly firstSeenMs: number;
}

export class LeaderElection {
  readonly #ports: LeaderElectionPorts;
  readonly #timing: LeadershipTiming;
  readonly #stop = new AbortController();
  #loop: Promise<void> = Promise.resolve();
  /** The cached leader record, or null if it must be read again. */
  #observed: ObservedRecord | null = null;
  #leadership: LeadershipPeriod | null = null;
  /** The highest epoch in any leader record or report that this operator has seen. */
  #lastEpoch = 0;
  /** The time by which all leases granted by the previous leader will have expired. */
  #leasesEndMs = 0;
  #recentRenewals: readonly RenewalDelay[] = [];
  #pendingHandover: Handover | null = null;
  /** Ends the pause between iterations. */
  #wake = new AbortController();
  #deadline: NodeJS.Timeout | null = null;
  #lastError: string | null = null;
  #wasNamed = false;

  constructor(ports: LeaderElectionPorts) {
    this.#ports = ports;
    this.#timing = ports.timing ?? LEADERSHIP_TIMING;
  }

  start(): void {
    this.#loop = this.#run();
  }

  /**
   * Whether this operator is the leader. Lease expiry is checked on every call, so the result is
   * correct even just after a process freeze.
   */
  isLeading(): boolean {
    if (this.#leadership === null) return false;
    return remainingLeadershipMs(this.#leadership, this.#nowMs(), this.#timing) > 0;
  }

  /** Whether the previous leader named this operator as its successor. */
  wasNamed(): boolean {
    return this.#wasNamed;
  }

  /**
   * Returns the time until an operator of any version could take over if all further renewals fail.
   * A lease granted to a primary must not last longer than that.
   */
  leftMs(): number {
    if (this.#leadership === null) return 0;
    return Math.max(0, this.#leadership.renewedAtMs + this.#timing.leaseMs - this.#nowMs());
  }

  /**
   * Records the last leader epoch that a server accepted. After the store is rolled back, that
   * epoch may be higher than this operator's, and the server would then ignore all assignments. In
   * that case, this operator steps down and reacquires leadership with a higher epoch, unless
   * another operator has become the leader.
   */
  recordEpoch(epoch: number): void {
    if (this.#leadership === null || epoch <= this.#leadership.epoch) return;
    this.#lastEpoch = Math.max(this.#lastEpoch, epoch);
    this.#loseLeadership(`A server has already seen leader epoch ${epoch}.`);
  }

  /** Returns the last known `host:port` of the leader, or null if there is none. */
  leaderAddress(): string | null {
    if (this.isLeading()) return this.#ports.self.address;
    const record = this.#observed?.record?.value;
    const isVacant =
      record === undefined || record.released || record.holder === this.#ports.self.holder;
    return isVacant ? null : record.address;
  }

  /**
   * Stops leading permanently, then releases the record so a follower can take over immediately.
   */
  async release(): Promise<void> {
    this.#stop.abort();
    this.#wake.abort();
    const period = this.#leadership;
    this.#loseLeadership('This operator is shutting down.');
    await this.#loop;
    await this.#releaseRecord(period, null);
  }

  /**
   * Schedules a leadership handover to the operator on `node` for the next iteration. The handover
   * is cancelled if `isStillEligible` returns false at that time.
   */
  handOver(node: string, isStillEligible: () => boolean): void {
    const because = `Transferring leadership to the operator on preferred node ${node}.`;
    this.#pendingHandover = { successor: node, because, isStillEligible };
  }

  /** Steps down as soon as possible. This operator remains a candidate. */
  resign(resignation: Resignation): void {
    this.#pendingHandover = { ...resignation, isStillEligible: () => true };
    this.#wake.abort();
  }

  async #releaseRecord(period: LeadershipPeriod | null, handedTo: string | null): Promise<void> {
    const { store, log } = this.#ports;
    const record = this.#observed?.record;
    if (period === null || record?.value.epoch !== period.epoch) return;
    this.#observed = null;
    try {
      await this.#withTimeout(store.update(record, releaseLeaderRecord(record.value, handedTo)));
    } catch (error) {
      // A follower will take over when the leader lease expires.
      log.info('Could not release the leader lease', { message: errorMessage(error) });
    }
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const startedMs = this.#nowMs();
      if (this.#wake.signal.aborted) this.#wake = new AbortController();
      await this.#runIteration();
      const dueMs = startedMs + alignDelay(this.#intervalMs(), startedMs);
      const waitMs = Math.max(LOST_RACE_PAUSE_MS, dueMs - this.#nowMs());
      await pause(waitMs, undefined, { signal: this.#wake.signal }).catch(ignoreAbortError);
    }
  }

  #intervalMs(): number {
    if (this.#observed === null && this.#lastError === null) return LOST_RACE_PAUSE_MS;
    return this.#leadership === null ? this.#timing.pollIntervalMs : this.#timing.renewIntervalMs;
  }

  async #runIteration(): Promise<void> {
    try {
      await this.#handOverIfRequested();
      if (this.#stop.signal.aborted) return;
      // The leader already has the current record, so it skips the read and renews sooner.
      if (this.#observed === null || this.#leadership === null) await this.#readRecord();
      await this.#decideAndAct();
      this.#lastError = null;
    } catch (error) {
      if (!(error instanceof OperatingError) || error.kind !== 'stale') {
        this.#report(error);
        return;
      }
      // The write conflicted either with another operator's write or with an earlier write by this
      // operator whose response was lost. Read the record again.
      this.#observed = null;
      this.#lastError = null;
    }
  }

  async #decideAndAct(): Promise<void> {
    const { self, clock, log } = this.#ports;
    const record = this.#observed?.record ?? null;
    const move = decideLeadership(
      {
        self,
        record: record?.value ?? null,
        firstSeenMs: this.#observed?.firstSeenMs ?? 0,
        leadershipPeriod: this.#leadership,
        ownLeasesEndMs: this.#leasesEndMs,
        isImpaired: this.#ports.isImpaired?.() ?? false,
        nowMs: clock.monotonicMs(),
      },
      this.#timing,
    );
    switch (move.kind) {
      case 'follow':
        return;
      case 'standDown':
        this.#loseLeadership(move.because);
        return;
      case 'renew':
        if (record !== null) await this.#renew(record);
        return;
      case 'takeOver':
        log.info('Taking over as the operator leader', { because: move.because });
        await this.#takeOver(record, move.haveLeasesExpired);
        return;
    }
  }

  /**
   * Performs a requested handover. The handover is skipped while the store is failing, because this
   * operator could not release the leader record, and there would be no leader until the record
   * expired.
   */
  async #handOverIfRequested(): Promise<void> {
    const handover = this.#pendingHandover;
    this.#pendingHandover = null;
    if (handover === null || this.#lastError !== null || this.#observed === null) return;
    if (!handover.isStillEligible()) return;
    const period = this.#leadership;
    this.#loseLeadership(handover.because);
    await this.#releaseRecord(period, handover.successor);
  }

  async #readRecord(): Promise<void> {
    const record = await this.#withTimeout(
      this.#ports.store.read<LeaderRecord>(LEADER_RECORD_NAME),
    );
    this.#lastEpoch = Math.max(this.#lastEpoch, record?.value.epoch ?? 0);
    // Read the clock after the response arrives. The timestamp is then never earlier than the
    // moment at which the leader started to write this version of the record.
    if (this.#observed === null || this.#observed.record?.version !== record?.version) {
      this.#observed = { record, firstSeenMs: this.#nowMs() };
    }
  }

  async #renew(record: StoredRecord<LeaderRecord>): Promise<void> {
    const startedMs = this.#nowMs();
    const leaseMs = this.#chooseLeaseMs();
    this.#shortenLeadership(startedMs + leaseMs);
    const next = declareLeaderLease(renewLeaderRecord(record.value), leaseMs, this.#timing);
    const written = await this.#withTimeout(this.#ports.store.update(record, next));
    this.#observed = { record: written, firstSeenMs: this.#nowMs() };
    // If leadership expired while the write was in flight, the renewal does not restore it.
    if (this.#leadership === null) return;
    const atMs = this.#nowMs();
    const usedMs = atMs - this.#leadership.renewedAtMs;
    this.#recentRenewals = [...this.#recentRenewals, { atMs, usedMs }];
    this.#extendLeadership({ ...this.#leadership, renewedAtMs: startedMs, leaseMs });
  }

  #chooseLeaseMs(): number {
    const sinceMs = this.#nowMs() - SLOW_RENEWAL_MEMORY_MS;
    this.#recentRenewals = this.#recentRenewals.filter(({ atMs }) => atMs > sinceMs);
    return chooseLeaderLeaseMs(this.#recentRenewals, this.#timing);
  }

  /** A renewal with a shorter lease binds this operator even if its response is lost. */
  #shortenLeadership(endMs: number): void {
    const period = this.#leadership;
    if (period?.leaseMs === undefined || period.renewedAtMs + period.leaseMs <= endMs) return;
    this.#extendLeadership({ ...period, leaseMs: endMs - period.renewedAtMs });
  }

  async #takeOver(
    record: StoredRecord<LeaderRecord> | null,
    haveLeasesExpired: boolean,
  ): Promise<void> {
    const { store, self, onElected, log } = this.#ports;
    const startedMs = this.#nowMs();
    // Before writing, record the time by which all leases granted by the previous leader will have
    // expired. If the write succeeds but its response is lost, this operator will later discover
    // that it is the leader, and must still wait for those leases to expire.
    if (!haveLeasesExpired) {
      this.#leasesEndMs = Math.max(this.#leasesEndMs, startedMs + this.#timing.leaseMs);
    }
    const others = record === null ? await this.#withTimeout(store.list()) : [];
    const lastEpoch = Math.max(
      this.#lastEpoch,
      highestLeaderEpoch(others.map(({ value }) => value)),
    );
    const leaseMs = this.#chooseLeaseMs();
    const claim = claimLeaderRecord(record?.value ?? null, self, lastEpoch);
    const next = declareLeaderLease(claim, leaseMs, this.#timing);
    const written = await this.#withTimeout(
      record === null ? store.create(LEADER_RECORD_NAME, next) : store.update(record, next),
    );
    this.#observed = { record: written, firstSeenMs: this.#nowMs() };
    if (this.#stop.signal.aborted) return;
    this.#lastEpoch = next.epoch;
    this.#wasNamed = record?.value.handedTo === self.node;
    this.#extendLeadership({ epoch: next.epoch, renewedAtMs: startedMs, leaseMs });
    log.info('This operator is now the leader', { leaderEpoch: next.epoch });
    onElected(next.epoch, haveLeasesExpired);
  }

  #extendLeadership(period: LeadershipPeriod): void {
    this.#leadership = period;
    if (this.#deadline !== null) clearTimeout(this.#deadline);
    this.#deadline = setTimeout(
      () => {
        // Timers can fire slightly early, so check the clock.
        if (this.isLeading()) this.#extendLeadership(period);
        else this.#loseLeadership('The leader lease expired before it could be renewed.');
      },
      remainingLeadershipMs(period, this.#nowMs(), this.#timing),
    );
  }

  #loseLeadership(because: string): void {
    if (this.#deadline !== null) clearTimeout(this.#deadline);
    this.#deadline = null;
    if (this.#leadership === null) return;
    this.#leasesEndMs = this.#leadership.renewedAtMs + this.#timing.leaseMs;
    this.#leadership = null;
    this.#pendingHandover = null;
    this.#ports.log.info('This operator is no longer the leader', { because });
    this.#ports.onLeadershipLost(because);
  }

  /** Logs an error only when it changes, because a Raft outage can last for many iterations. */
  #report(error: unknown): void {
    const message = errorMessage(error);
    if (message !== this.#lastError) {
      this.#ports.log.warn('Could not access the leader record; retrying', { message });
    }
    this.#lastError = message;
  }

  async #withTimeout<T>(answer: Promise<T>): Promise<T> {
    const slowdown = this.#chooseLeaseMs() / this.#timing.leaseMs;
    const callTimeoutMs = Math.round(this.#timing.callTimeoutMs * slowdown);
    return await awaitWithTimeout(callTimeoutMs, answer, () => {
      const text = `The request to the Swarm store timed out after ${callTimeoutMs} ms.`;
      return new OperatingError('transient', 'StoreTimeout', text);
    });
  }

  #nowMs(): number {
    return this.#ports.clock.monotonicMs();
  }
}
