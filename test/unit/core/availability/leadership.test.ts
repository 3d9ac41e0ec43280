import { expect } from 'chai';
import {
  decideLeadership,
  LEADERSHIP_TIMING,
  remainingLeadershipMs,
  releaseLeaderRecord,
  renewLeaderRecord,
  claimLeaderRecord,
  type LeaderRecord,
  type LeadershipView,
  type LeadershipPeriod,
} from '../../../../src/core/availability/failover/leadership';
import fc from '../../../support/properties';

const byB: LeaderRecord = {
  holder: 'b',
  address: 'b:1',
  counter: 7,
  epoch: 3,
  released: false,
  handedTo: null,
};
const byA: LeaderRecord = { ...byB, holder: 'a' };

const rows: readonly {
  readonly name: string;
  readonly view: Partial<LeadershipView>;
  readonly move: string;
}[] = [
  { name: 'there is no record', view: { record: null }, move: 'takeOver' },
  { name: 'another operator has just renewed', view: { nowMs: 1_000 }, move: 'follow' },
  {
    name: 'the lease has expired but the drift margin has not',
    view: { nowMs: 6_499 },
    move: 'follow',
  },
  {
    name: 'the leader has not renewed in time',
    view: { nowMs: 6_500 },
    move: 'takeOver',
  },
  {
    name: 'the longer lease that the leader has declared is still valid',
    view: { record: { ...byB, leaseMs: 9_000 }, nowMs: 9_499 },
    move: 'follow',
  },
  {
    name: 'the longer lease has expired',
    view: { record: { ...byB, leaseMs: 9_000 }, nowMs: 9_500 },
    move: 'takeOver',
  },
  { name: 'the leader has resigned', view: { record: releaseLeaderRecord(byB) }, move: 'takeOver' },
  {
    name: 'the leader has handed over to this operator',
    view: { record: releaseLeaderRecord(byB, 'node-a') },
    move: 'takeOver',
  },
  {
    name: 'the leader has handed over to a third operator',
    view: { record: releaseLeaderRecord(byB, 'node-c'), nowMs: 1_999 },
    move: 'follow',
  },
  {
    name: 'the designated successor does not take over',
    view: { record: releaseLeaderRecord(byB, 'node-c'), nowMs: 2_000 },
    move: 'takeOver',
  },
  {
    name: "the record is from this operator's earlier leadership",
    view: { record: byA },
    move: 'takeOver',
  },
  { name: 'this operator is the leader', view: leads({ renewedAtMs: 0 }, 2_000), move: 'renew' },
  {
    name: 'the last renewal is about to expire',
    view: leads({ renewedAtMs: 0 }, 5_999),
    move: 'renew',
  },
  {
    name: 'the last renewal has expired',
    view: leads({ renewedAtMs: 0 }, 6_000),
    move: 'standDown',
  },
  {
    name: 'another operator has taken over',
    view: { ...leads({ renewedAtMs: 0 }, 100), record: byB },
    move: 'standDown',
  },
  {
    name: 'the record names this operator with a different epoch',
    view: { ...leads({ renewedAtMs: 0, epoch: 2 }, 100) },
    move: 'standDown',
  },
  {
    name: 'the record was removed',
    view: { ...leads({ renewedAtMs: 0 }, 100), record: null },
    move: 'standDown',
  },
];

describe('leadership', () => {
  for (const { name, view, move } of rows) {
    it(`decides ${move} when ${name}`, () => {
      expect(decideLeadership(viewWith(view)).kind).to.equal(move);
    });
  }

  it('treats the leases that it granted as valid after resigning early', () => {
    const areLeasesOver = (nowMs: number): unknown =>
      decideLeadership(viewWith({ record: byA, ownLeasesEndMs: 5_000, nowMs }));
    expect(areLeasesOver(4_999)).to.include({ kind: 'takeOver', haveLeasesExpired: false });
    expect(areLeasesOver(5_000)).to.include({ kind: 'takeOver', haveLeasesExpired: true });
  });

  it('never has two leaders despite clock drift, delays and pauses', () => {
    fc.assert(
      fc.property(
        fc.array(faultPeriod, { minLength: 2, maxLength: 12 }),
        drift,
        drift,
        (faultPeriods, a, b) => {
          const world = new World([new Candidate('a', a), new Candidate('b', b)]);
          for (const each of faultPeriods) world.play(each);
        },
      ),
      { numRuns: 150 },
    );
  });

  it('elects a leader soon after the faults end', () => {
    const faults = fc.array(faultPeriod, { maxLength: 6 });
    fc.assert(
      fc.property(faults, drift, drift, (faultPeriods, a, b) => {
        const world = new World([new Candidate('a', a), new Candidate('b', b)]);
        for (const each of faultPeriods) world.play(each);
        world.play({ forMs: 20_000, silent: [], requestMs: 2, answerMs: 2, handsOver: false });
        expect(world.leaders()).to.have.length(1);
      }),
      { numRuns: 50 },
    );
  });
});

function leads(reign: Partial<LeadershipPeriod>, nowMs: number): Partial<LeadershipView> {
  return { record: byA, leadershipPeriod: { epoch: 3, renewedAtMs: 0, ...reign }, nowMs };
}

const viewWith = (view: Partial<LeadershipView>): LeadershipView => ({
  self: { holder: 'a', node: 'node-a' },
  record: byB,
  firstSeenMs: 0,
  leadershipPeriod: null,
  ownLeasesEndMs: 0,
  nowMs: 0,
  ...view,
});

/** A period with a constant set of faults. */
interface FaultPeriod {
  readonly forMs: number;
  /** The paused operators, which take no action during the period. */
  readonly silent: readonly string[];
  /** The latency of a write request; null if the request is lost. */
  readonly requestMs: number | null;
  /** The latency of the store's response; null if the response is lost. */
  readonly answerMs: number | null;
  /** The leader hands over instead of renewing. */
  readonly handsOver: boolean;
}

const LOOK_EVERY_MS = 100;

const delay = fc.oneof(
  { weight: 6, arbitrary: fc.integer({ min: 0, max: 20 }) },
  { weight: 2, arbitrary: fc.integer({ min: 0, max: 8_000 }) },
  { weight: 1, arbitrary: fc.constant(null) },
);
const faultPeriod: fc.Arbitrary<FaultPeriod> = fc.record({
  forMs: fc.integer({ min: 100, max: 9_000 }),
  silent: fc.constantFrom([], [], ['a'], ['b'], ['a', 'b']),
  requestMs: delay,
  answerMs: delay,
  handsOver: fc.constantFrom(false, false, false, true),
});
/** Clocks drift by up to 3%, which is far more than real clocks but within the margin. */
const drift = fc.double({ min: 0.97, max: 1.03, noNaN: true });

class Candidate {
  readonly name: string;
  readonly rate: number;
  seen: { record: LeaderRecord | null; version: number; firstSeenMs: number } | null = null;
  leadershipPeriod: LeadershipPeriod | null = null;
  busyUntilMs = 0;

  constructor(name: string, rate: number) {
    this.name = name;
    this.rate = rate;
  }

  clock(nowMs: number): number {
    return nowMs * this.rate + 1_000 * this.name.charCodeAt(0);
  }

  believesToLead(nowMs: number): boolean {
    return (
      this.leadershipPeriod !== null &&
      remainingLeadershipMs(this.leadershipPeriod, this.clock(nowMs)) > 0
    );
  }

  see(record: LeaderRecord | null, version: number, nowMs: number): void {
    if (this.seen?.version === version) return;
    this.seen = { record, version, firstSeenMs: this.clock(nowMs) };
  }
}

/** Simulates a store with one record, a global clock and in-flight messages. */
class World {
  readonly candidates: readonly Candidate[];
  nowMs = 0;
  version = 0;
  record: LeaderRecord | null = null;
  #due: { atMs: number; happen: () => void }[] = [];

  constructor(candidates: readonly Candidate[]) {
    this.candidates = candidates;
  }

  leaders(): readonly Candidate[] {
    return this.candidates.filter((each) => each.believesToLead(this.nowMs));
  }

  play(faultPeriod: FaultPeriod): void {
    const endMs = this.nowMs + faultPeriod.forMs;
    while (this.nowMs < endMs) {
      for (const each of this.candidates) {
        if (!faultPeriod.silent.includes(each.name)) this.#turn(each, faultPeriod);
      }
      this.#passUntil(this.nowMs + LOOK_EVERY_MS);
    }
  }

  /** Reads, decides and possibly writes. As in production, only one call is in flight at a time. */
  #turn(me: Candidate, { requestMs, answerMs, handsOver }: FaultPeriod): void {
    if (this.nowMs < me.busyUntilMs) return;
    if (me.leadershipPeriod === null) me.see(this.record, this.version, this.nowMs);
    if (me.seen === null) return;
    const { record, version, firstSeenMs } = me.seen;
    const startedMs = me.clock(this.nowMs);
    const self = { holder: me.name, address: `${me.name}:1`, node: me.name };
    const view = {
      self,
      record,
      firstSeenMs,
      leadershipPeriod: me.leadershipPeriod,
      nowMs: startedMs,
    };
    const move = decideLeadership({ ...view, ownLeasesEndMs: 0 });
    if (move.kind === 'standDown') me.leadershipPeriod = null;
    if (move.kind !== 'renew' && move.kind !== 'takeOver') return;
    const isLeaving = handsOver && move.kind === 'renew';
    // The leader stops acting before it releases the record.
    if (isLeaving) me.leadershipPeriod = null;
    const renewal = (): LeaderRecord =>
      isLeaving ? releaseLeaderRecord(record!, 'b') : renewLeaderRecord(record!);
    const next = move.kind === 'renew' ? renewal() : claimLeaderRecord(record, self);
    const deadlineMs = this.nowMs + LEADERSHIP_TIMING.callTimeoutMs;
    me.busyUntilMs = deadlineMs;
    if (requestMs === null) return;
    this.#after(requestMs, () => {
      const fits = this.version === version;
      if (fits) [this.record, this.version] = [next, version + 1];
      if (answerMs === null) return;
      this.#after(answerMs, () => {
        if (this.nowMs > deadlineMs) return;
        me.busyUntilMs = this.nowMs;
        if (!fits) me.leadershipPeriod = null;
        if (!fits) return;
        me.see(next, version + 1, this.nowMs);
        me.leadershipPeriod = next.released ? null : { epoch: next.epoch, renewedAtMs: startedMs };
      });
    });
  }

  #after(delayMs: number, happen: () => void): void {
    this.#due.push({ atMs: this.nowMs + delayMs, happen });
  }

  #passUntil(atMs: number): void {
    for (;;) {
      this.#due.sort((a, b) => a.atMs - b.atMs);
      const next = this.#due[0];
      if (next === undefined || next.atMs > atMs) break;
      this.#due.shift();
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.happen();
      this.#check();
    }
    this.nowMs = atMs;
    this.#check();
  }

  #check(): void {
    const names = this.leaders().map(({ name }) => name);
    expect(names, `leaders at ${this.nowMs} ms`).to.have.length.below(2);
  }
}
