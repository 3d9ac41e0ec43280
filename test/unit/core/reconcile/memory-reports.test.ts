import { expect } from 'chai';
import {
  EMPTY_TRACKED_REPORTS,
  recordServerReport,
  type TrackedReports,
} from '../../../../src/core/reconcile/leader-memory/reports';
import { type Report } from '../../../../src/core/model/protocol';
import { running } from '../../../support/world';

const base = running().observation.reports['pg1']!.report;
const report = (bootId: string, sequence: number, more: Partial<Report> = {}): Report => ({
  ...base,
  bootId,
  sequence,
  ...more,
});
const after = (...reports: readonly Report[]): TrackedReports =>
  reports.reduce(
    (all, each, index) => recordServerReport(all, each, 10 * (index + 1)),
    EMPTY_TRACKED_REPORTS,
  );

describe('report tracking', () => {
  it('keeps the latest report and counts only significant changes', () => {
    const first = after(report('a', 1));
    const moved = { ...base.postgres, lsn: '0/9999999' } as Report['postgres'];
    const second = recordServerReport(first, report('a', 2, { postgres: moved }), 20);
    expect(second.news).to.equal(first.news);
    const third = recordServerReport(second, report('a', 3, { busy: 'cloning' }), 30);
    expect(third.news).to.equal(first.news + 1);
    expect(third.newest['pg1']).to.deep.include({ seenAtMs: 30 });
  });

  it('ignores duplicate and out-of-order reports', () => {
    const before = after(report('a', 2));
    expect(recordServerReport(before, report('a', 2), 20)).to.equal(before);
    expect(recordServerReport(before, report('a', 1), 30)).to.equal(before);
  });

  it('ignores a replayed report from a previous boot', () => {
    const before = after(report('a', 7), report('b', 1));
    expect(recordServerReport(before, report('a', 7), 30)).to.equal(before);
    expect(before.newest['pg1']!.report.bootId).to.equal('b');
  });

  it('distinguishes servers with the same boot ID', () => {
    const { newest } = after(report('a', 7), report('a', 1, { server: 'pg2' }));
    expect(newest).to.have.keys('pg1', 'pg2');
  });

  it('returns to the current boot after a delayed report from an earlier boot', () => {
    // Regression test: a new operator leader assumed that boot a had replaced b, and ignored b
    // permanently.
    const { newest } = after(report('b', 6), report('a', 60), report('b', 7));
    expect(newest['pg1']!.report.bootId).to.equal('b');
  });
});
