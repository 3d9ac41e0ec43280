import { expect } from 'chai';
import { formatActivity } from '../../../../src/cli/text/activity-text';
import { computeTransactionRate } from '../../../../src/core/databases/activity/sessions';

const sampleAt = (atMs: number, commits: Record<string, number>, startedAtSeconds = 1) => ({
  atMs,
  sample: {
    startedAtSeconds,
    databases: Object.entries(commits).map(([name, count]) => ({
      ...{ name, transactionAge: 0, multixactAge: 0 },
      counters: { xact_commit: count, xact_rollback: 0 },
    })),
  },
});

describe('the sessions of a server', () => {
  it('have a transaction rate that ignores new databases and reset statistics', () => {
    const before = sampleAt(0, { app: 100, reset: 900 });
    const after = sampleAt(10_000, { app: 600, reset: 3, copied: 70_000 });
    expect(computeTransactionRate(before, after)).to.equal(50);
  });

  it('have no transaction rate before the second sample of a postmaster', () => {
    expect(computeTransactionRate(null, sampleAt(0, { app: 1 }))).to.equal(null);
    expect(computeTransactionRate(sampleAt(0, {}), sampleAt(9, {}, 2))).to.equal(null);
  });

  it("are shown without the control characters in a client's text", () => {
    const session = {
      ...{ pid: 7, role: 'app', database: 'app', application: null, state: 'active' },
      ...{ transactionSeconds: 90, blockedBy: [5, 0], query: 'select\n\u001b[31m1' },
    };
    const states = { idle: 2, active: 1 };
    const text = formatActivity('pg1', { states, transactionsPerSecond: 4, sessions: [session] });
    expect(text)
      .to.include('pg1: 3 connections (1 active, 2 idle), 4 transactions/s')
      .and.to.include('5, prepared')
      .and.to.match(/select\s[^]*\[31m1/)
      .and.not.to.include('\u001b');
  });
});
