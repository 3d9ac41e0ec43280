import { expect } from 'chai';
import {
  EMPTY_TRACKED_REPORTS,
  hasOnlyNewMeasurements,
  recordServerReport,
} from '../../../../src/core/reconcile/leader-memory/reports';
import { type Report } from '../../../../src/core/model/protocol';

describe('hasOnlyNewMeasurements', () => {
  const report = (sequence: number, archive: object): Report =>
    ({ server: 'pg1', bootId: 'b', sequence, archive }) as unknown as Report;
  const first = recordServerReport(
    EMPTY_TRACKED_REPORTS,
    report(1, { behindMs: 0, timeline: 1 }),
    0,
  );

  for (const [archive, expected] of [
    [{ behindMs: 912.5, timeline: 1 }, true],
    [{ behindMs: '912', timeline: 1 }, false],
    [{ behindMs: null, timeline: 1 }, false],
    [{ behindMs: 0, timeline: 2 }, false],
    [{ timeline: 1 }, false],
  ] as const) {
    it(`is ${expected} for ${JSON.stringify(archive)}`, () => {
      const second = recordServerReport(first, report(2, archive), 1);
      expect(second.news).to.equal(2);
      expect(hasOnlyNewMeasurements(first, second, 'pg1')).to.equal(expected);
    });
  }

  it('is false for the first report', () => {
    expect(hasOnlyNewMeasurements(EMPTY_TRACKED_REPORTS, first, 'pg1')).to.equal(false);
  });
});
