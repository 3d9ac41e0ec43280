/** Checks the facts that determine failover eligibility, and how often they are stored. */
import { expect } from 'chai';
import { findAssignment } from '../../../src/core/reconcile/assignment';
import { decide } from '../../../src/core/reconcile/decide';
import { evaluateFailoverCandidates } from '../../../src/core/availability/failover/candidates';
import { advancePrimaryPosition } from '../../../src/core/reconcile/leader-memory/primary-position';
import { formatLsn, type Lsn } from '../../../src/core/postgres/lsn';
import {
  type PrimaryReport,
  type Report,
  type StandbyReport,
} from '../../../src/core/model/protocol';
import { type ClusterSnapshot, type ClusterView } from '../../../src/core/model/situation';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { ReplayTimelineTracker } from '../../../src/instance/postgres/replay-timeline';
import { type Log } from '../../../src/adapters/log';
import {
  afterRecord,
  running,
  spec,
  stoppedReport,
  withReport,
  withState,
} from '../../support/world';
import { type PrimaryPosition } from '../../../src/core/model/state';

const pair = running({
  failover: { ...spec().failover, mode: 'automatic' },
  postgres: { ...spec().postgres, parameters: { wal_level: 'logical' } },
});
const { term } = pair.state!;
const reportOf = (server: string): Report => pair.observation.reports[server]!.report;
const PRIMARY = reportOf('pg1').postgres as PrimaryReport;
const STANDBY = reportOf('pg2').postgres as StandbyReport;

const mb = (count: number): Lsn => formatLsn(BigInt(count) * 1024n ** 2n);
const timeAt = (second: number): string =>
  new Date(Date.parse(pair.now) + second * 1000).toISOString();
const viewOf = (snapshot: ClusterSnapshot): ClusterView =>
  buildClusterView(snapshot, snapshot.state!);
const standbyAt = (lsn: Lsn): StandbyReport => ({
  ...STANDBY,
  receivedLsn: lsn,
  replayedLsn: lsn,
  upstreamLsn: lsn,
});

/** Why an operator leader that has never heard from the primary rejects pg2; null if it does not. */
function rejection(snapshot: ClusterSnapshot, postgres: StandbyReport): string | null {
  const view = viewOf(withReport(withReport(snapshot, 'pg1', null), 'pg2', { postgres }));
  return evaluateFailoverCandidates(view).rejected[0]?.because ?? null;
}

describe("the primary's stored position", () => {
  /** Returns the times of the writes during 100 s. The standby's own report is one second old. */
  function writeTimes(
    primaryMb: (second: number) => number,
    standbyMb: (second: number) => number,
  ): number[] {
    const times: number[] = [];
    let snapshot = pair;
    for (let second = 1; second <= 100; second += 1) {
      const lsn = mb(primaryMb(second));
      const standbys = PRIMARY.standbys.map((row) => ({
        ...row,
        flushedLsn: mb(standbyMb(second)),
      }));
      snapshot = withReport(snapshot, 'pg1', { postgres: { ...PRIMARY, lsn, standbys } });
      snapshot = withReport(snapshot, 'pg2', { postgres: standbyAt(mb(standbyMb(second - 1))) });
      const observation = { ...snapshot.observation, primaryPosition: { term, lsn } };
      snapshot = { ...snapshot, observation, now: timeAt(second) };
      const [step] = decide(snapshot).steps;
      if (step?.kind !== 'record') continue;
      expect(step.next).to.deep.equal({
        ...pair.state,
        primaryPosition: { term, lsn, at: snapshot.now },
      });
      snapshot = { ...snapshot, state: step.next };
      times.push(second);
    }
    return times;
  }
  const busy = (second: number): number => 1000 + 500 * second;
  const stored = withState(pair, { primaryPosition: { term, lsn: mb(200), at: pair.now } });

  it('is not written while the standby keeps up with 500 MB/s', () => {
    expect(writeTimes(busy, (second) => busy(second) - 16)).to.deep.equal([]);
  });

  it('is written when the lag exceeds maxLag, and then every 30 s', () => {
    expect(
      writeTimes(
        (second) => 100 + second,
        () => 100,
      ),
    ).to.deep.equal([17, 47, 77]);
    expect(writeTimes(busy, (second) => busy(second) - 100 * (second % 2))).to.deep.equal([
      1, 31, 61, 91,
    ]);
  });

  it('is written once if the primary is idle', () => {
    expect(
      writeTimes(
        () => 200,
        () => 100,
      ),
    ).to.deep.equal([1]);
  });

  it('rejects a standby only until it is within maxLag', () => {
    expect(rejection(stored, standbyAt(mb(183)))).to.include('exceeds failover.maxLag');
    expect(rejection(stored, standbyAt(mb(184)))).to.equal(null);
  });

  it('is ignored in a later term', () => {
    expect(rejection(withState(stored, { term: term + 1 }), standbyAt(mb(100)))).to.equal(null);
  });

  it('does not replace an unknown position', () => {
    expect(rejection(stored, { ...standbyAt(mb(300)), upstreamLsn: null })).to.include('unknown');
  });
});

describe("the primary's observed position", () => {
  const after = (server: string, postgres: Report['postgres'], knownTerm = term): unknown =>
    advancePrimaryPosition(
      { term: knownTerm, lsn: mb(200) },
      { ...reportOf(server), postgres },
      pair.state,
    )?.lsn;

  it('decreases only in a new term', () => {
    expect(after('pg1', stoppedReport('in production', mb(100)))).to.equal(mb(200));
    expect(after('pg1', { ...PRIMARY, lsn: mb(100) })).to.equal(mb(200));
    expect(after('pg1', { ...PRIMARY, lsn: mb(100) }, term - 1)).to.equal(mb(100));
  });

  it("advances with a standby that streams on the primary's timeline", () => {
    expect(after('pg2', standbyAt(mb(300)))).to.equal(mb(300));
    expect(after('pg2', { ...standbyAt(mb(300)), timeline: 7 })).to.equal(mb(200));
    expect(after('pg2', { ...standbyAt(mb(300)), receiver: null })).to.equal(mb(200));
  });
});

describe('the stored standbys that subscribers wait for', () => {
  const slots = ['pgswarm_pg2'];
  const logicalSlots = [
    { name: 'feed', failover: true, synced: false, usable: true, active: true, confirmedLsn: null },
  ];
  const subscribed = withReport({ ...pair, now: timeAt(60) }, 'pg1', {
    logicalSlots,
    subscribersAwait: slots,
  });
  const disconnected = withReport(
    withState(subscribed, { subscribersAwait: { term, slots } }),
    'pg1',
    { postgres: { ...PRIMARY, standbys: [] } },
  );
  const excluded = withState(subscribed, { subscribersAwait: { term, slots: [] } });
  const taskIn = (snapshot: ClusterSnapshot): unknown =>
    findAssignment(viewOf(snapshot), 'pg1')?.task;

  it('lose a standby before the subscribers stop waiting for it', () => {
    expect(taskIn(disconnected)).to.deep.include({ subscribersAwait: slots });
    const recorded = afterRecord(disconnected);
    expect(taskIn(recorded)).to.deep.include({ subscribersAwait: [] });
    expect(rejection(recorded, STANDBY)).to.include('logical subscribers');
  });

  it('gain a standby after the primary has confirmed it', () => {
    expect(decide(withReport(excluded, 'pg1', { subscribersAwait: [] })).steps).to.deep.equal([]);
    expect(rejection(afterRecord(excluded), STANDBY)).to.equal(null);
  });

  it('are removed with the last failover slot', () => {
    expect(afterRecord({ ...pair, state: excluded.state }).state!.subscribersAwait).to.equal(null);
  });

  it('do not block the subscribers of a paused cluster', () => {
    const paused = withState(disconnected, { paused: { since: pair.now, by: 'test' } });
    expect(taskIn(paused)).to.deep.include({ subscribersAwait: [] });
  });
});

describe("a restarted standby's timeline", () => {
  it('is not final until the standby has replayed its local WAL', () => {
    const promoted = withState(pair, { timeline: 2 });
    expect(rejection(promoted, { ...STANDBY, receivedLsn: null })).to.include(
      'replaying local WAL',
    );
    expect(rejection(promoted, STANDBY)).to.include('is on timeline 1');
  });

  it('is queried again only after a failure or when replay advances', async () => {
    const answers = [null, null, 2, 3];
    const warnings: string[] = [];
    const query = async (): Promise<number> =>
      answers.shift() ?? (await Promise.reject(new Error('too many WAL senders')));
    const log = { warn: (message: string) => warnings.push(message) } as unknown as Log;
    const tracker = new ReplayTimelineTracker(query, log);
    const timelines = [];
    for (const position of [1, 1, 1, 1, 2]) {
      timelines.push(await tracker.resolve({ ...standbyAt(mb(position)), receiver: null }));
    }
    expect(timelines).to.deep.equal([1, 1, 2, 2, 3]);
    expect(warnings).to.have.length(1);
  });
});

describe('a synchronous standby that has lost WAL', () => {
  const synchronous = running({
    failover: { ...spec().failover, mode: 'automatic' },
    replication: { synchronous: { mode: 'any', number: 1, durability: 'required' } },
  });
  const confirming = (flushedLsn: Lsn, replayedLsn: Lsn): Report => ({
    ...reportOf('pg1'),
    postgres: {
      ...PRIMARY,
      lsn: mb(90),
      standbys: [{ server: 'pg2', state: 'streaming', sentLsn: mb(90), flushedLsn, replayedLsn }],
    },
  });
  const disconnectedAt = (lsn: Lsn): StandbyReport => ({ ...standbyAt(lsn), receiver: null });
  const observe = (...reports: Report[]): ClusterSnapshot => {
    const primaryPosition = reports.reduce<PrimaryPosition | null>(
      (before, report) => advancePrimaryPosition(before, report, synchronous.state),
      null,
    )!;
    return { ...synchronous, observation: { ...synchronous.observation, primaryPosition } };
  };

  it('is not promoted below the position that it has confirmed', () => {
    const seen = observe(confirming(mb(81), mb(80)), confirming(mb(50), mb(50)));
    expect(rejection(seen, disconnectedAt(mb(79)))).to.include(`it had confirmed ${mb(80)}`);
    expect(rejection(seen, disconnectedAt(mb(80)))).to.equal(null);
  });

  it("is not confused with a streaming standby whose report is older than the primary's", () => {
    expect(rejection(observe(confirming(mb(80), mb(80))), standbyAt(mb(79)))).to.equal(null);
  });

  it('is also rejected by a new operator leader', () => {
    const { state } = afterRecord(observe(confirming(mb(80), mb(80))));
    expect(rejection({ ...synchronous, state }, disconnectedAt(mb(79)))).to.include('has lost WAL');
  });

  it('causes no further write while the cluster is idle', () => {
    const stored = afterRecord(observe(confirming(mb(80), mb(80))));
    expect(decide({ ...stored, now: timeAt(3600) }).steps).to.deep.equal([]);
  });

  it('turns the discarded commits into a data loss when the old primary returns', () => {
    const lossAfter = (confirmedLsn: Lsn): unknown => {
      const returned = withReport(withState(synchronous, { synchronousTerms: [7] }), 'pg2', {
        ledger: {
          lineage: { recordId: 'other', revision: 0, terms: [] },
          written: [],
          confirmed: { term: 7, lsns: { pg1: confirmedLsn } },
        },
        divergence: {
          ...{ term: 7, timeline: 1, fromLsn: mb(40), toLsn: mb(80), bytes: 1, transactions: 4 },
          ...{ firstCommitAt: null, lastCommitAt: null, keptIn: 'diverged/1' },
        },
      });
      return afterRecord(returned).state!.losses[0]?.isUnacknowledged;
    };
    expect([lossAfter(mb(40)), lossAfter(mb(41))]).to.deep.equal([true, undefined]);
  });
});

describe('a primary on which synchronous_standby_names was overridden', () => {
  it('has its discarded commits counted as a data loss when it returns', () => {
    const lossAfter = (override: { wasSyncOverridden?: true }): unknown => {
      const returned = withReport(withState(running(), { synchronousTerms: [7] }), 'pg2', {
        divergence: {
          ...{ term: 7, timeline: 1, fromLsn: '0/1', toLsn: '0/2', bytes: 1, transactions: 4 },
          ...{ firstCommitAt: null, lastCommitAt: null, keptIn: 'diverged/1', ...override },
        },
      });
      return afterRecord(returned).state!.losses.map(({ isUnacknowledged }) => isUnacknowledged);
    };
    expect(lossAfter({})).to.deep.equal([true]);
    expect(lossAfter({ wasSyncOverridden: true })).to.deep.equal([undefined]);
  });
});
