import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { type StandbyReport } from '../../../src/core/model/protocol';
import { MissedSwitchDetector } from '../../../src/instance/postgres/missed-switch';
import { ReplayTimelineTracker } from '../../../src/instance/postgres/replay-timeline';
import { running } from '../../support/world';

const STANDBY = running().observation.reports['pg2']!.report.postgres as StandbyReport;

type Sample = readonly [requested: number, replayedLsn: string, replayTimeline: number];

/** Takes one sample per second. Timeline 2 begins at 0/100. */
async function observe(...samples: readonly Sample[]): Promise<readonly string[]> {
  const results: string[] = [];
  const detector = new MissedSwitchDetector({
    readStart: async () => await Promise.resolve('0/100'),
    findReplayTimeline: async () => await Promise.resolve(samples[results.length]![2]),
  });
  for (const [timeline, replayedLsn] of samples) {
    const report = await detector.correct(
      { ...STANDBY, timeline, replayedLsn, receivedLsn: replayedLsn },
      results.length * 1000,
    );
    results.push(`${report.timeline}${detector.problem === null ? '' : ' diverged'}`);
  }
  return results;
}

describe('a standby that requests a new timeline', () => {
  it('may still be replaying the WAL before the switch', async () => {
    expect(await observe([2, '0/80', 1], [2, '0/100', 1], [2, '0/200', 2])).to.deep.equal([
      '2',
      '2',
      '2',
    ]);
  });

  it("is compared with the upstream's history if its request was never seen", async () => {
    const detector = new MissedSwitchDetector({
      readStart: async () => await Promise.resolve(null),
      findReplayTimeline: async () => await Promise.resolve(6),
    });
    const problemAt = async (replayedLsn: string): Promise<string | null> => {
      const report = {
        ...STANDBY,
        timeline: 6,
        receiver: null,
        replayedLsn,
        receivedLsn: replayedLsn,
      };
      for (const nowMs of [0, 1000]) await detector.correct(report, nowMs);
      return detector.problem;
    };
    detector.setUpstreamForks(
      [5, 6, 7].map((timeline) => ({ timeline, endLsn: `0/${timeline}00` })),
    );
    expect(await problemAt('0/600')).to.equal(null);
    expect(await problemAt('0/680')).to.include('forked off at 0/600');
    detector.setUpstreamForks([]);
    expect(await problemAt('0/680')).to.equal(null);
  });

  it('reports no position, and stays diverged, while its replay timeline is unknown', async () => {
    const failure = new Error('too many WAL senders');
    const query = sinon.stub<[], Promise<number>>().rejects(failure);
    const tracker = new ReplayTimelineTracker(query, createLogger({ silent: true }));
    const detector = new MissedSwitchDetector({
      readStart: async () => await Promise.resolve('0/100'),
      findReplayTimeline: async (lsn) => await tracker.findAt(lsn),
    });
    const sample = async (second: number): Promise<unknown> =>
      await detector
        .correct({ ...STANDBY, timeline: 2, replayedLsn: `0/20${second}` }, second * 1000)
        .catch((error: unknown) => error);
    expect(await sample(0)).to.equal(failure);
    query.resolves(1);
    for (const second of [1, 2]) expect(await sample(second)).to.include({ timeline: 1 });
    query.rejects(failure);
    expect(await sample(3)).to.equal(failure);
    expect(detector.problem).to.include('forked off at 0/100');
  });

  describe('with more WAL received than replayed, at the fork', () => {
    /** Returns the timeline and position that are reported for each received LSN, a second apart. */
    async function receive(...lsns: readonly (string | null)[]): Promise<readonly string[]> {
      const detector = new MissedSwitchDetector({
        readStart: async () => await Promise.resolve('0/100'),
        findReplayTimeline: async () => await Promise.resolve(1),
      });
      const results: string[] = [];
      for (const receivedLsn of lsns) {
        const sample = { ...STANDBY, timeline: 2, replayedLsn: '0/100', receivedLsn };
        const report = await detector.correct(sample, results.length * 1000);
        const problem = detector.problem === null ? '' : ' stuck';
        results.push(`${report.timeline} ${report.receivedLsn}${problem}`);
      }
      return results;
    }

    it('is stuck on the old timeline if it requests a later segment', async () => {
      expect(await receive('0/2000000', '0/2000000')).to.deep.equal(['1 0/100', '1 0/100 stuck']);
    });

    it('is not believed because of a sample without a position', async () => {
      expect(await receive(null, '0/2000000')).to.deep.equal(['1 0/100', '1 0/100 stuck']);
    });

    it("is found through the upstream's history if its request was never seen", async () => {
      const detector = new MissedSwitchDetector({
        readStart: async () => await Promise.resolve(null),
        findReplayTimeline: async () => await Promise.resolve(1),
      });
      detector.setUpstreamForks([{ timeline: 1, endLsn: '0/100' }]);
      const sample = { ...STANDBY, timeline: 1, replayedLsn: '0/100', receivedLsn: '0/2000000' };
      for (const nowMs of [0, 1000]) await detector.correct(sample, nowMs);
      expect(detector.problem).to.include('waits for the rest of a record');
    });

    it('is given time to replay WAL that it may have received', async () => {
      expect(await receive('0/300', '0/400')).to.deep.equal(['1 0/100', '1 0/100']);
    });

    it('is believed if it was seen to begin at the fork', async () => {
      expect(await receive('0/100', '0/2000000')).to.deep.equal(['2 0/100', '2 0/2000000']);
    });
  });

  it('may briefly replay records that precede the switch record', async () => {
    expect(await observe([2, '0/128', 1], [2, '0/200', 2])).to.deep.equal(['1', '2']);
  });

  it('has diverged if it stays on the old timeline, even if replay advances', async () => {
    expect(await observe([2, '0/200', 1], [1, '0/300', 1])).to.deep.equal(['1', '1 diverged']);
  });
});
