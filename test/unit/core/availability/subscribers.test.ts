/**
 * Checks that a logical subscriber is never ahead of a promoted standby and never waits needlessly
 * for an absent one. Each test modifies a healthy three-server cluster with a failover slot.
 */
import { expect } from 'chai';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { decide } from '../../../../src/core/reconcile/decide';
import { evaluateFailoverCandidates } from '../../../../src/core/availability/failover/candidates';
import { planReconciliation } from '../../../../src/core/reconcile/plan/forecast';
import { isSlotSyncEnabled } from '../../../../src/core/databases/logical-slots';
import { type LogicalSlotReport } from '../../../../src/core/postgres/types';
import { type PrimaryReport, type AssignedTask } from '../../../../src/core/model/protocol';
import {
  buildSwitchoverWarnings,
  SLOT_SYNC_TIMEOUT_MS,
  findUnsynchronizedSlots,
} from '../../../../src/core/availability/replication/subscribers';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { round, running, withReport, withSpec, withState } from '../../../support/world';

const SERVERS = ['pg1', 'pg2', 'pg3'].map((name, index) => ({
  name,
  node: { hostname: `n${index + 1}` },
  port: 5432,
}));
const POSTGRES = {
  ...{ version: 17 as const, hba: [], database: 'app', owner: 'app' },
  parameters: { wal_level: 'logical' },
};
const SLOT: LogicalSlotReport = {
  ...{ name: 'feed', failover: true, synced: false, usable: true, active: true },
  confirmedLsn: '0/2000000',
};
const COPY: LogicalSlotReport = { ...SLOT, synced: true, active: false };

const laterBy = (milliseconds: number, situation: ClusterSnapshot): ClusterSnapshot => ({
  ...situation,
  now: new Date(Date.parse(situation.now) + milliseconds).toISOString(),
});

const quiet = laterBy(60_000, running({ servers: SERVERS, postgres: POSTGRES }));
const subscribed = copied(withReport(quiet, 'pg1', { logicalSlots: [SLOT] }), [COPY]);

function copied(
  situation: ClusterSnapshot,
  logicalSlots: readonly LogicalSlotReport[],
): ClusterSnapshot {
  return ['pg2', 'pg3'].reduce(
    (all, server) => withReport(all, server, { logicalSlots }),
    situation,
  );
}

const viewIn = (situation: ClusterSnapshot) => buildClusterView(situation, situation.state!);

function taskIn(
  situation: ClusterSnapshot,
  server: string,
): Partial<Extract<AssignedTask, { kind: 'standby' }>> {
  return findAssignment(viewIn(situation), server)!.task as Extract<
    AssignedTask,
    { kind: 'standby' }
  >;
}

const awaitedIn = (
  situation: ClusterSnapshot,
  server = 'pg1',
): readonly string[] | null | undefined => taskIn(situation, server).subscribersAwait;

/** Limits the primary's streaming standbys to the given names. */
function streaming(situation: ClusterSnapshot, names: readonly string[]): ClusterSnapshot {
  const postgres = situation.observation.reports['pg1']!.report.postgres as PrimaryReport;
  const standbys = postgres.standbys.filter(({ server }) => names.includes(server));
  return withReport(situation, 'pg1', { postgres: { ...postgres, standbys } });
}

describe('logical subscribers', () => {
  it('have an unsafe slot until every standby has a usable copy', () => {
    expect(findUnsynchronizedSlots(viewIn(subscribed))).to.deep.equal({});
    const pending = withReport(subscribed, 'pg3', { logicalSlots: [{ ...COPY, usable: false }] });
    expect(findUnsynchronizedSlots(viewIn(pending)).unsafeSlots).to.deep.equal([
      { name: 'feed', missingOn: ['pg3'] },
    ]);
  });

  it('wait only for streaming standbys', () => {
    expect(awaitedIn(quiet)).to.equal(undefined);
    expect(awaitedIn(subscribed)).to.deep.equal(['pgswarm_pg2', 'pgswarm_pg3']);
    expect(awaitedIn(streaming(subscribed, ['pg3']))).to.deep.equal(['pgswarm_pg3']);
    expect(awaitedIn(streaming(subscribed, []))).to.deep.equal([]);
    const plain = withReport(quiet, 'pg1', { logicalSlots: [{ ...SLOT, failover: false }] });
    expect(awaitedIn(plain)).to.equal(undefined);
  });

  it('wait for standbys immediately after a promotion', () => {
    expect(awaitedIn(subscribed, 'pg2')).to.deep.equal(['pgswarm_pg3']);
  });

  it('wait for missing synchronous standbys when commits do', () => {
    const wanted = { number: 1, names: ['pg2', 'pg3'] };
    const synchronous = { mode: 'any', number: 1, durability: 'required' } as const;
    const spec = withSpec(subscribed, { replication: { synchronous } });
    const on = withState(spec, { sync: { wanted, guaranteed: wanted, barrier: null } });
    expect(awaitedIn(streaming(on, ['pg2']))).to.deep.equal(['pgswarm_pg2']);
    expect(awaitedIn(streaming(on, []))).to.deep.equal(['pgswarm_pg2', 'pgswarm_pg3']);
  });

  it('do not wait if slot synchronization is disabled', () => {
    const refused = { wal_level: 'logical', hot_standby_feedback: 'off' };
    const postgres = { ...POSTGRES, parameters: refused };
    expect(awaitedIn(withSpec(subscribed, { postgres }))).to.equal(null);
  });

  it('have their slots synchronized unless the spec disables a prerequisite', () => {
    const logical = { wal_level: 'Logical' };
    expect(isSlotSyncEnabled(logical, 17)).to.equal(true);
    expect(isSlotSyncEnabled(logical, 16)).to.equal(false);
    expect(isSlotSyncEnabled({}, 17)).to.equal(false);
    expect(isSlotSyncEnabled({ ...logical, hot_standby_feedback: 'off' }, 17)).to.equal(false);
    expect(isSlotSyncEnabled({ ...logical, hot_standby_feedback: 'on' }, 17)).to.equal(true);
  });

  it('prevent failover to a standby that they had stopped waiting for', () => {
    const lost = (awaited?: readonly string[]): readonly string[] => {
      const said = awaited === undefined ? {} : { subscribersAwait: awaited };
      return evaluateFailoverCandidates(viewIn(withReport(subscribed, 'pg1', said))).eligible.map(
        ({ server }) => server.name,
      );
    };
    expect(lost()).to.deep.equal(['pg2', 'pg3']);
    expect(lost(['pgswarm_pg3'])).to.deep.equal(['pg3']);
    expect(lost([])).to.deep.equal([]);
    const accepted = withState(withReport(subscribed, 'pg1', { subscribersAwait: [] }), {
      request: {
        to: 'pg2',
        at: '',
        by: '',
        waitMs: 3_600_000,
        acceptsLoss: true,
        primaryIsDead: false,
      },
    });
    expect(
      evaluateFailoverCandidates(viewIn(accepted)).eligible.map(({ server }) => server.name),
    ).to.deep.equal(['pg2']);
  });

  it('break a tie between standbys with the same LSN', () => {
    const without = withReport(subscribed, 'pg2', { logicalSlots: [] });
    expect(
      evaluateFailoverCandidates(viewIn(without)).eligible.map(({ server }) => server.name),
    ).to.deep.equal(['pg3', 'pg2']);
  });
});

describe('a logical slot on a former primary', () => {
  const former = (own: Partial<LogicalSlotReport>, present: Partial<LogicalSlotReport>) => {
    const primary = withReport(subscribed, 'pg1', { logicalSlots: [{ ...COPY, ...present }] });
    const slot = { ...SLOT, active: false, ...own };
    return taskIn(withReport(primary, 'pg2', { logicalSlots: [slot] }), 'pg2').outdatedSlots;
  };

  it('is dropped once its subscriber has advanced on the new primary', () => {
    expect(former({}, { confirmedLsn: '0/2000100' })).to.deep.equal(['feed']);
  });

  it('is dropped if it blocks the synchronization of another slot', () => {
    const other = { ...SLOT, name: 'other' };
    const primary = withReport(subscribed, 'pg1', { logicalSlots: [COPY, other] });
    const standby = (logicalSlots: readonly LogicalSlotReport[]) =>
      taskIn(withReport(primary, 'pg2', { logicalSlots }), 'pg2').outdatedSlots;
    expect(standby([{ ...SLOT, active: false }])).to.deep.equal(['feed']);
    expect(
      standby([
        { ...SLOT, active: false },
        { ...other, synced: true },
      ]),
    ).to.equal(undefined);
  });

  it('is kept if its subscriber has not advanced or a user recreated the slot', () => {
    expect(former({}, {})).to.equal(undefined);
    expect(former({}, { confirmedLsn: '0/2000100', synced: false })).to.equal(undefined);
    expect(former({ synced: true }, { confirmedLsn: '0/2000100' })).to.equal(undefined);
    expect(former({ name: 'other' }, { confirmedLsn: '0/2000100' })).to.equal(undefined);
  });
});

describe('a switchover with logical subscribers', () => {
  const incomplete = copied(subscribed, [{ ...COPY, usable: false }]);
  const checkpointed = (situation: ClusterSnapshot): ClusterSnapshot =>
    round(withSpec(situation, { primary: 'pg2' })).situation;

  it('waits, with a timeout, until all active slots are synchronized to the target', () => {
    expect(decide(checkpointed(subscribed)).rule).to.equal('switchover-stop');
    const waiting = checkpointed(incomplete);
    expect(decide(waiting)).to.include({
      rule: 'switchover-await-checkpoint',
      because: 'waiting for logical replication slots to be synchronized to pg2: feed',
    });
    const { observation, nowMs } = waiting;
    const phaseSinceMs = nowMs - SLOT_SYNC_TIMEOUT_MS - 1;
    const late = { ...waiting, observation: { ...observation, phaseSinceMs } };
    expect(decide(round(late).situation).rule).to.equal('switchover-stop');
  });

  it('names the slots that the target will not have, and why', () => {
    const said = (situation: ClusterSnapshot): string =>
      buildSwitchoverWarnings(viewIn(situation), 'pg2').join();
    expect(said(subscribed)).to.equal('');
    expect(said(incomplete)).to.match(
      /slots \(feed\)\. The slots have not been synchronized to pg2 yet\./,
    );
    const plain = withReport(subscribed, 'pg1', {
      logicalSlots: [SLOT, { ...SLOT, name: 'old', failover: false }],
    });
    expect(said(plain)).to.match(
      /slots \(old\)\. The slots were created without failover => true\./,
    );
    const before = withSpec(plain, { postgres: { ...POSTGRES, version: 16 } });
    expect(said(copied(before, []))).to.match(
      /slots \(feed, old\)\. PostgreSQL 16 cannot synchronize slots/,
    );
    expect(planReconciliation(withSpec(plain, { primary: 'pg2' })).leftBehind.join()).to.include(
      '(old)',
    );
  });

  it('completes in a plan, which models slot synchronization', () => {
    const { lines } = planReconciliation(withSpec(copied(subscribed, []), { primary: 'pg2' }));
    expect(lines.map(({ rule }) => rule)).to.include('switchover-promote');
  });
});
