/**
 * Changes that a subscriber confirmed and then lost are never resent, so the loss must be detected
 * and recorded.
 */
import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import { type WalDivergence, type Report } from '../../../../src/core/model/protocol';
import { findSubscriptionsAtRisk } from '../../../../src/core/availability/replication/lost-changes';
import { type ClusterState, type DataLoss } from '../../../../src/core/model/state';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import {
  afterRecord,
  switchover,
  withReport,
  withDurability,
  withState,
} from '../../../support/world';
import {
  beginFailover,
  recordNewPrimary,
} from '../../../../src/core/reconcile/transitions/role-changes';

const { pair } = switchover();
const OID = 16_400;
const AT = '2026-01-01T00:00:00.000Z';
const logical: Report['logical'] = {
  ...{ isDone: true, problem: null },
  subscriptions: [
    {
      ...{ name: 'sales', database: 'app', oid: OID, tables: 1, copied: 1 },
      ...{ copiedBytes: 0, lagBytes: 0, errors: 0, problem: null },
    },
  ],
};
const divergence: WalDivergence = {
  ...{ term: 1, timeline: 1, fromLsn: '0/5000000', toLsn: '0/5001060', bytes: 4192 },
  ...{ transactions: 3, firstCommitAt: AT, lastCommitAt: AT, keptIn: 'diverged/1' },
};
const estimated: DataLoss = {
  ...{ term: 1, server: 'pg2', at: AT, estimatedBytes: 4000, measured: null },
  subscriptions: [OID],
};
/** pg2 has rejoined and measured its divergence, and pg1 subscribes to an external publisher. */
const back = (found: WalDivergence): typeof pair =>
  withReport(withReport(pair, 'pg1', { logical }), 'pg2', { divergence: found });
const entered = (situation: typeof pair): DataLoss | undefined =>
  afterRecord(situation).state?.losses.at(-1);

describe('changes that a subscriber has lost', () => {
  it('are recorded with the data loss of a failover', () => {
    expect(entered(back(divergence))).to.deep.include({ subscriptions: [OID] });
  });

  it('refer to the subscriptions at the time of the failover, even if those were recreated', () => {
    const known = withState(back(divergence), { losses: [{ ...estimated, subscriptions: [7] }] });
    expect(entered(known)).to.deep.include({ subscriptions: [7], measured: divergence });
  });

  it('are not recorded if no transaction was lost or replication was synchronous', () => {
    const nothing = withState(back({ ...divergence, transactions: 0 }), { losses: [estimated] });
    expect(entered(nothing)?.measured?.transactions).to.equal(0);
    expect(entered(nothing)).not.to.have.property('subscriptions');
    const replication = {
      synchronous: { number: 1, mode: 'any', durability: 'preferred' },
    } as const;
    const safe = withDurability(back(divergence), replication.synchronous);
    const { primary, ...view } = buildClusterView(safe, safe.state!);
    expect(primary?.report?.logical).to.equal(logical);
    const told = (state: Partial<ClusterState>): readonly number[] =>
      findSubscriptionsAtRisk({ ...view, primary, state: { ...view.state, ...state } }, 1, [
        primary,
      ]);
    expect(told({})).to.deep.equal([]);
    // No synchronous standby was available.
    const lastChange = { ...view.state.lastChange!, isUnguarded: true } as const;
    expect(told({ lastChange })).to.deep.equal([OID]);
    expect(told({ restoredTerms: [1] })).to.deep.equal([OID]);
  });

  it('are possible without a synchronous guarantee or after a user accepts data loss', () => {
    const state = pair.state!;
    const guaranteed = { number: 1, mode: 'any', names: ['pg2'] } as const;
    const sync = { wanted: guaranteed, guaranteed, barrier: null };
    const request = {
      ...{
        to: 'pg2',
        at: AT,
        by: 'ann',
        waitMs: 3_600_000,
        acceptsLoss: true,
        primaryIsDead: false,
      },
    };
    const failover = {
      generation: 1,
      at: AT,
      reason: 'lost',
      stopEvidence: 'gone',
      knownLsn: null,
    };
    const isUnguarded = (before: Partial<ClusterState>): boolean => {
      const begun = beginFailover({ ...state, ...before }, failover);
      const next = { primary: 'pg2', contract: null, sync: state.sync, override: null };
      return recordNewPrimary(begun, begun.change!, next).change?.isUnguarded === true;
    };
    expect(isUnguarded({ sync })).to.equal(false);
    expect(isUnguarded({})).to.equal(true);
    expect(isUnguarded({ sync, request })).to.equal(true);
  });

  it('are shown in the status', () => {
    const after = withState(withReport(pair, 'pg1', { logical }), { losses: [estimated] });
    const { subscriptions } = buildClusterStatus(
      buildClusterView(after, after.state!),
      decide(after),
    );
    expect(subscriptions?.[0]).to.include({ name: 'sales', lacksSince: AT });
  });
});
