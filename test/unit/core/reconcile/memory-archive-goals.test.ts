import { expect } from 'chai';
import {
  updateArchiveReplayTargets,
  EMPTY_ARCHIVE_REPLAY_TARGETS,
} from '../../../../src/core/reconcile/leader-memory/archive-replay-targets';
import { type Report } from '../../../../src/core/model/protocol';
import { running, withReport } from '../../../support/world';

const pair = running();
const primary = (endLsn: string | null): Report => {
  const last = endLsn === null ? null : { file: '', at: '', endLsn };
  const archive = {
    ...{ last, failure: null, waiting: 0 },
    ...{ pausedLeftMs: null, hasWalOf: [], room: null, window: null },
  };
  return withReport(pair, 'pg1', { archive }).observation.reports['pg1']!.report;
};
const standby = (replayedLsn: string): Report => {
  const { report } = pair.observation.reports['pg2']!;
  return { ...report, postgres: { ...report.postgres, replayedLsn } as Report['postgres'] };
};
/** Applies the reports and returns when each standby's goal was set. */
function since(...heard: readonly (readonly [Report, number])[]): Record<string, number> {
  const { goals } = heard.reduce(
    (before, [report, nowMs]) => updateArchiveReplayTargets(before, report, nowMs),
    EMPTY_ARCHIVE_REPLAY_TARGETS,
  );
  return Object.fromEntries(Object.entries(goals).map(([name, { sinceMs }]) => [name, sinceMs]));
}

describe('an archive replay goal', () => {
  it('is not set before any WAL is archived', () => {
    expect(since([primary(null), 0], [standby('0/3000000'), 1])).to.deep.equal({});
  });

  it('advances whenever the standby reaches it', () => {
    const seconds = Array.from({ length: 9 }, (_, index) => index + 1);
    const heard = seconds.flatMap((second) => [
      [primary(`0/${second}000000`), second * 1000] as const,
      [standby(`0/${second}000000`), second * 1000 + 500] as const,
    ]);
    expect(since(...heard)).to.deep.equal({ pg2: 9500 });
  });

  it('is kept while the standby is stalled or too slow', () => {
    const heard = [
      [primary('0/5000000'), 1000],
      [standby('0/2000000'), 1500],
      [primary('0/9000000'), 2000],
      [standby('0/2000000'), 2500],
      [standby('0/4FFFFFF'), 60_000],
    ] as const;
    expect(since(...heard)).to.deep.equal({ pg2: 1500 });
    expect(since(...heard, [standby('0/5000000'), 61_000])).to.deep.equal({ pg2: 61_000 });
  });

  it('is not reached by a higher LSN on an earlier timeline', () => {
    const report = primary('0/5000000');
    const last = { ...report.archive!.last!, file: '000000020000000000000004' };
    const onNewTimeline = { ...report, archive: { ...report.archive!, last } };
    const heard = [
      [onNewTimeline, 1000],
      [standby('0/9000000'), 1500],
      [standby('0/9000000'), 90_000],
    ] as const;
    expect(since(...heard)).to.deep.equal({ pg2: 1500 });
  });

  it('is not taken from a timeline that a restore abandoned', () => {
    const restored = (report: Report, file = ''): Report => ({
      ...report,
      postgres: { ...report.postgres, timeline: 2 } as Report['postgres'],
      archive: report.archive && { ...report.archive, last: { ...report.archive.last!, file } },
    });
    const heard = [
      [restored(primary('0/9000000'), '000000010000000000000008'), 1000],
      [restored(standby('0/3000000')), 1500],
      [restored(primary('0/4000000'), '000000020000000000000003'), 2000],
      [restored(standby('0/3000000')), 2500],
    ] as const;
    expect(since(...heard)).to.deep.equal({ pg2: 2500 });
    expect(since(...heard, [restored(standby('0/4000000')), 3500])).to.deep.equal({ pg2: 3500 });
  });

  it('is reset when the primary changes', () => {
    const heard = [
      [primary('0/9000000'), 1000],
      [standby('0/2000000'), 1500],
      [{ ...primary('0/3000000'), server: 'pg3' }, 2000],
    ] as const;
    expect(since(...heard)).to.deep.equal({});
    const later = [
      [standby('0/3000000'), 2500],
      [standby('0/3000000'), 3500],
    ] as const;
    expect(since(...heard, ...later)).to.deep.equal({ pg2: 3500 });
  });
});
