import { expect } from 'chai';
import {
  recordWriteDowntimeStart,
  updateWriteDowntime,
  NO_WRITE_DOWNTIME,
  type WriteDowntime,
} from '../../../../src/core/reconcile/leader-memory/write-downtime';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { switchover, withReport, withState } from '../../../support/world';

const { promoting, pair } = switchover();
const heard = (
  gap: WriteDowntime,
  nowMs: number,
  situation: ClusterSnapshot = promoting,
): WriteDowntime => {
  const { state, observation } = situation;
  const { reports } = observation;
  return updateWriteDowntime(gap, reports['pg2']!.report, { state, reports }, nowMs);
};

describe('measured write downtime', () => {
  it('lasts from the stop order until the new primary reports', () => {
    const stopping = recordWriteDowntimeStart(
      recordWriteDowntimeStart(NO_WRITE_DOWNTIME, 1_000),
      1_050,
    );
    const gap = heard(stopping, 1_120);
    expect(gap).to.include({ measuredMs: 120, answeredMs: 120 });
    expect(heard(gap, 2_000)).to.include({ measuredMs: 120, answeredMs: 120 });
  });

  it('is unknown to an operator that did not observe its start', () => {
    expect(heard(NO_WRITE_DOWNTIME, 1_000).measuredMs).to.equal(null);
  });

  it('continues until the target reports as primary', () => {
    const postgres = { state: 'starting', recoveryBytes: null } as const;
    const starting = withReport(promoting, 'pg2', { postgres });
    expect(
      heard(recordWriteDowntimeStart(NO_WRITE_DOWNTIME, 1_000), 1_500, starting).measuredMs,
    ).to.equal(null);
  });

  it('is reset for every role change', () => {
    const between = { ...promoting, state: { ...promoting.state!, change: null } };
    const gap = heard(
      heard(recordWriteDowntimeStart(NO_WRITE_DOWNTIME, 1_000), 1_100, between),
      1_500,
    );
    expect(gap.measuredMs).to.equal(null);
  });

  it('continues while commits wait for a synchronous standby', () => {
    const sync = { wanted: { number: 1, names: ['pg1'] }, guaranteed: null, barrier: null };
    const waiting = withState(promoting, { sync });
    const gap = heard(recordWriteDowntimeStart(NO_WRITE_DOWNTIME, 1_000), 1_200, waiting);
    expect(gap).to.include({ measuredMs: 200, answeredMs: null });
    const { term, lastChange } = waiting.state!;
    const recorded = withState(waiting, {
      change: null,
      lastChange: { ...lastChange!, kind: 'switchover', to: 'pg2', areCommitsWaiting: true },
    });
    const still = heard(gap, 1_500, recorded);
    expect(still.answeredMs).to.equal(null);
    const standby = pair.observation.reports['pg2']!.report;
    const back = withReport(recorded, 'pg1', {
      postgres: { ...standby.postgres, timeline: 2 } as typeof standby.postgres,
      currentAssignment: { ...standby.currentAssignment!, term },
    });
    expect(heard(still, 1_900, back)).to.include({ measuredMs: 200, answeredMs: 900 });
  });
});
