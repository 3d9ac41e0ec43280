import { expect } from 'chai';
import { MAX_LEASE_TTL_MS } from '../../../../src/core/availability/failover/lease';
import {
  answerLeaseExtensionRequest,
  updateLeaseExtensionDeadline,
  remainingLeaseExtensionMs,
  type LeaseExtensionContext,
} from '../../../../src/core/availability/failover/lease-extension';
import { type LeaseExtensionRequest } from '../../../../src/core/model/protocol';
import fc from '../../../support/properties';

const request: LeaseExtensionRequest = {
  cluster: 'orders',
  from: 'pg1',
  to: 'pg2',
  term: 4,
  forMs: 5000,
};
const standby: LeaseExtensionContext = {
  cluster: 'orders',
  server: 'pg2',
  term: 4,
  task: 'standby',
  rollCall: null,
};

describe('a lease extension', () => {
  const given: readonly {
    readonly name: string;
    readonly self?: Partial<LeaseExtensionContext>;
    readonly asked?: Partial<LeaseExtensionRequest>;
  }[] = [
    { name: 'a standby of the same term' },
    { name: 'a waiting server', self: { task: 'wait' } },
    { name: 'a standby that is still in an earlier term', self: { term: 3 } },
    { name: 'the primary of an earlier term', self: { term: 3, task: 'primary' } },
    { name: 'a standby for the maximum lease duration', asked: { forMs: MAX_LEASE_TTL_MS } },
  ];
  for (const { name, self, asked } of given) {
    it(`is given by ${name}`, () => {
      const answer = answerLeaseExtensionRequest({ ...request, ...asked }, { ...standby, ...self });
      expect(answer).to.deep.equal({ promised: true });
    });
  }

  const refused: readonly {
    readonly because: string;
    readonly self?: Partial<LeaseExtensionContext>;
    readonly asked?: Partial<LeaseExtensionRequest>;
  }[] = [
    {
      because: 'pg2 has just started and has not received an assignment from the operator',
      self: { term: 0, task: null },
    },
    {
      because: 'this server belongs to cluster orders, not invoices',
      asked: { cluster: 'invoices' },
    },
    { because: 'this server is pg2, not pg3', asked: { to: 'pg3' } },
    { because: 'pg2 cannot extend its own lease', asked: { from: 'pg2' } },
    {
      because: 'the request from pg1 is for term 4, but pg2 is already in term 5',
      self: { term: 5 },
    },
    {
      because: 'the request from pg1 is for term 4, but pg2 is already in term 6',
      self: { term: 6, task: 'primary' },
    },
    {
      because: "pg2 cannot extend another server's lease because it is the primary for term 4",
      self: { task: 'primary' },
    },
    {
      because: 'pg2 cannot extend the lease because a failover has started',
      self: { rollCall: 'failover-1' },
    },
    ...[0, -1, MAX_LEASE_TTL_MS + 1, Infinity, NaN].map((forMs) => ({
      because: `invalid lease extension of ${forMs} ms: must be greater than 0 and at most 300000 ms`,
      asked: { forMs },
    })),
  ];
  for (const { because, self, asked } of refused) {
    it(`is refused: ${because}`, () => {
      const answer = answerLeaseExtensionRequest({ ...request, ...asked }, { ...standby, ...self });
      expect(answer).to.deep.equal({ promised: false, because });
    });
  }

  it('prevents promotion exactly until it expires', () => {
    const untilMs = updateLeaseExtensionDeadline(null, 10_000, 5000);
    const leftAt = (nowMs: number) => remainingLeaseExtensionMs(untilMs, 0, 5000, nowMs);
    expect([10_000, 14_999.5, 15_000].map(leftAt)).to.deep.equal([5000, 1, null]);
  });

  it('is assumed for one lease duration after startup', () => {
    const leftAt = (nowMs: number) => remainingLeaseExtensionMs(null, 1000, 5000, nowMs);
    expect([1000, 5999, 6000].map(leftAt)).to.deep.equal([5000, 1, null]);
  });

  it('is never shortened by a later promise, a start or a query', () => {
    const durationMs = fc.integer({ min: 1, max: MAX_LEASE_TTL_MS });
    const questions = fc.array(fc.record({ afterMs: fc.nat(20_000), forMs: durationMs }));
    const run = fc.property(questions, durationMs, fc.nat(400_000), (asked, ttlMs, waitedMs) => {
      let nowMs = 0;
      let untilMs: number | null = null;
      const ends: number[] = [ttlMs];
      for (const { afterMs, forMs } of asked) {
        nowMs += afterMs;
        untilMs = updateLeaseExtensionDeadline(untilMs, nowMs, forMs);
        ends.push(nowMs + forMs);
        const leftMs = remainingLeaseExtensionMs(untilMs, 0, ttlMs, nowMs) ?? 0;
        expect(nowMs + leftMs).to.equal(Math.max(...ends));
      }
      nowMs += waitedMs;
      const isBound = ends.some((end) => end > nowMs);
      expect(remainingLeaseExtensionMs(untilMs, 0, ttlMs, nowMs) !== null).to.equal(isBound);
    });
    fc.assert(run);
  });
});
