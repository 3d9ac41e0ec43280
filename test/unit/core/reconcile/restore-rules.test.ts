/** Tests the safety properties of an in-place restore. */
import { expect } from 'chai';
import { formatDataLossHistory } from '../../../../src/cli/text/data-loss-text';
import { lastKnownPrimaryLsn } from '../../../../src/core/availability/failover/primary-position';
import { findDisprovedDataLoss } from '../../../../src/core/availability/failover/loss-proof';
import { decide } from '../../../../src/core/reconcile/decide';
import { type WalDivergence } from '../../../../src/core/model/protocol';
import {
  type InPlaceRestoreRequest,
  type RestoreTask,
} from '../../../../src/core/model/types/restore';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import {
  beginRestore,
  promoteRestoredServer,
  recordRestoreDecision,
  recordRestoreRequest,
} from '../../../../src/core/reconcile/transitions/restore';
import {
  afterRecord,
  stoppedReport,
  switchover,
  withReport,
  withState,
} from '../../../support/world';
import { recordMeasuredDataLoss } from '../../../../src/core/reconcile/transitions/losses';
import { beginFailover } from '../../../../src/core/reconcile/transitions/role-changes';

const { pair } = switchover();
const state = pair.state!;
const wish: Omit<InPlaceRestoreRequest, 'id'> = {
  target: { point: { kind: 'latest' }, isExclusive: false, timeline: 'latest', action: 'promote' },
  backup: null,
  by: 'ann',
  at: '2026-01-01T00:00:00Z',
};
const current: InPlaceRestoreRequest = { ...wish, id: 'r1' };
const task: RestoreTask = { server: 'pg1', wanted: null, current, decision: null };
const failover = {
  ...{
    generation: 1,
    at: wish.at,
    reason: 'its lease is over',
    stopEvidence: null,
    knownLsn: null,
  },
};

const DIVERGENCE: WalDivergence = {
  ...{ term: 1, timeline: 1, fromLsn: '0/5000000', toLsn: '0/5001060', bytes: 4192 },
  ...{ transactions: 3, firstCommitAt: wish.at, lastCommitAt: wish.at, keptIn: 'diverged/1' },
};

describe('an in-place restore', () => {
  it('ignores further decisions once it is accepted', () => {
    const accepted = { ...state, restore: { ...task, decision: 'accepted' as const } };
    expect(recordRestoreDecision(accepted, 'accept')).to.equal(accepted);
    expect(recordRestoreDecision(accepted, 'undo')).to.equal(accepted);
  });

  it("is not accepted if it ends before an import's cutover", () => {
    const openedAt = { timeline: 1, lsn: '0/5000000' };
    const imported = { secret: 'old', phase: 'done', since: wish.at, notes: [], openedAt } as const;
    const accepted = withState(pair, {
      import: imported,
      restore: { ...task, decision: 'accept' },
    });
    const endingAt = (lsn: string): ReturnType<typeof decide> =>
      decide(
        withReport(accepted, 'pg1', {
          restored: { id: 'r1', state: 'reached', lsn, lastCommitAt: null },
        }),
      );
    expect(endingAt('0/5000000').rule).to.equal('restore-accept');
    expect(endingAt('0/4FFFFFF').because).to.match(
      /cannot be accepted: .* before the import's cutover/,
    );
  });

  it('is not accepted if the data follows an import that the state record does not have', () => {
    const accepted = withState(pair, { restore: { ...task, decision: 'accept' } });
    const restored = { id: 'r1', state: 'reached', lsn: '0/4000000', lastCommitAt: null } as const;
    const following = { ...restored, hasImportSubscription: true } as const;
    expect(decide(withReport(accepted, 'pg1', { restored })).rule).to.equal('restore-accept');
    expect(decide(withReport(accepted, 'pg1', { restored: following })).because).to.match(
      /cannot be accepted: .* before the import's cutover/,
    );
  });

  it('is cancelled by a failover if it has not started', () => {
    const asked = recordRestoreRequest(state, wish);
    expect(asked.restore?.wanted).to.include({ by: 'ann' });
    expect(beginFailover(asked, failover).restore).to.equal(null);
  });

  it('promotes only the server that was primary when it started', () => {
    const elsewhere = { ...state, primary: 'pg2', restore: task };
    const next = { contract: null, sync: state.sync };
    expect(() => promoteRestoredServer(elsewhere, next, wish.at)).to.throw();
    expect(promoteRestoredServer({ ...state, restore: task }, next, wish.at)).to.deep.include({
      term: state.term + 1,
      primary: 'pg1',
      timeline: null,
    });
  });

  it('measures write downtime from the first stop, across recovery targets', () => {
    const asked = { ...state, restore: { ...task, current: null, wanted: current } };
    const begun = beginRestore(asked, current, '2026-01-01T00:00:00.000Z');
    const another = beginRestore(begun, { ...current, id: 'r2' }, '2026-01-01T00:05:00.000Z');
    const next = { contract: null, sync: state.sync };
    const accepted = promoteRestoredServer(another, next, '2026-01-01T00:09:59.000Z');
    const situation = withReport(withState(pair, accepted), 'pg1', {
      currentAssignment: {
        ...pair.observation.reports['pg1']!.report.currentAssignment!,
        term: accepted.term,
      },
    });
    const now = '2026-01-01T00:10:00.000Z';
    const observation = { ...situation.observation, writeGapMs: 130 };
    const after = afterRecord({ ...situation, now, observation });
    expect(after.state?.lastChange).to.include({ kind: 'restore', writeGapMs: 600_000 });
  });

  it('reports an unknown amount of discarded data until a standby measures it', () => {
    const next = { contract: null, sync: state.sync };
    const accepted = promoteRestoredServer({ ...state, restore: task }, next, wish.at);
    const currentAssignment = {
      ...pair.observation.reports['pg1']!.report.currentAssignment!,
      term: accepted.term,
    };
    const after = afterRecord(
      withReport(withState(pair, accepted), 'pg1', { currentAssignment, losslessTerm: state.term }),
    );
    const view = buildClusterView(after, after.state!);
    const status = buildClusterStatus(view, decide(after));
    expect(formatDataLossHistory(status, new Date(wish.at)).join()).to.match(
      /^data discarded by a restore .*\(amount unknown\)$/,
    );
    expect(findDisprovedDataLoss(view)).to.equal(null);
    // The data loss alert is derived from these two fields.
    expect(status.losses).to.deep.equal([]);
    expect(status.lastChange).to.include({ loss: 'unknown', lostBytes: 0 });
  });

  it('reports discarded WAL separately from failover losses', () => {
    const next = { contract: null, sync: state.sync };
    const accepted = promoteRestoredServer({ ...state, restore: task }, next, wish.at);
    const counted = recordMeasuredDataLoss(
      accepted,
      'pg2',
      { ...DIVERGENCE, term: state.term },
      wish.at,
    );
    const lost = recordMeasuredDataLoss(
      counted,
      'pg2',
      { ...DIVERGENCE, term: accepted.term },
      wish.at,
    );
    const view = buildClusterView(pair, lost);
    const { losses, givenUp } = buildClusterStatus(view, decide(pair));
    expect(givenUp.map(({ term }) => term)).to.deep.equal([state.term]);
    expect(givenUp[0]?.server).to.equal('pg2');
    expect(losses.map(({ term }) => term)).to.deep.equal([accepted.term]);
    const lines = formatDataLossHistory({ cluster: 'orders', losses, givenUp }, new Date(wish.at));
    expect(lines[0]).to.match(/^data discarded by a restore in term \d+, .* ago: 3 transactions/);
    expect(lines[1]).to.match(/^data lost in term/);
  });

  it("does not use the restored copy's LSN for the original data", () => {
    const restored = { id: 'r1', state: 'reached', lsn: '0/1', lastCommitAt: null } as const;
    const copy = { postgres: stoppedReport('shut down', '0/F000000'), restored };
    const situation = withReport(withState(pair, { restore: task }), 'pg1', copy);
    const own = withReport(pair, 'pg1', { postgres: stoppedReport('shut down', '0/F000000') });
    expect(lastKnownPrimaryLsn(buildClusterView(own, own.state!))).to.equal('0/F000000');
    expect(lastKnownPrimaryLsn(buildClusterView(situation, situation.state!))).to.not.equal(
      '0/F000000',
    );
  });
});
