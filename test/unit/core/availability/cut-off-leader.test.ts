/** A leader that reaches no other operator must not mistake the servers it hears for the whole cluster. */
import { expect } from 'chai';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { describeForcedPromotion } from '../../../../src/core/availability/failover/forced-promotion';
import { findOutage, turnDurationMs } from '../../../../src/core/availability/overlay/resignation';
import { type ClusterView, type ServerView } from '../../../../src/core/model/situation';
import { running, stoppedReport, withReport } from '../../../support/world';

const LSN = '0/3000000';
const LEADING_MS = 12_000;

/** pg1 cannot start, and the contract has no peers. The leader has been in office for 12 seconds. */
function viewOf(options: { isCutOff: boolean; hearsStandby: boolean }): ClusterView {
  const situation = withReport(running(), 'pg1', {
    postgres: stoppedReport('in production', LSN),
    problem: { reason: 'StartFailed', message: 'PostgreSQL exited' },
  });
  const contract = { ttlMs: 5000, peers: [] };
  const view = buildClusterView(situation, { ...situation.state!, contract });
  const leadingSinceMs = view.nowMs - LEADING_MS;
  const observation = {
    ...situation.observation,
    leadingSinceMs,
    acceptedAtMs: null,
    ...(options.isCutOff ? { isCutOff: true as const } : {}),
  };
  const task = { state: 'running' } as ServerView['task'];
  const servers = view.servers.map((each) =>
    each === view.primary || options.hearsStandby ? each : { ...each, report: null, task },
  );
  const spec = { ...view.spec, failover: { ...view.spec.failover, mode: 'automatic' as const } };
  return { ...view, spec, servers, situation: { ...situation, observation } };
}

describe('a leader whose primary cannot start and has no peers', () => {
  it('advises a restore only if it could hear a running standby', () => {
    const advise = (isCutOff: boolean): string => {
      const view = viewOf({ isCutOff, hearsStandby: false });
      const change = { phase: 'promoting' } as NonNullable<ClusterView['state']['change']>;
      return describeForcedPromotion({ ...view, state: { ...view.state, change } });
    };
    expect(advise(false)).to.include('pgswarm restore orders --latest');
    expect(advise(true)).to.include('pgswarm promote').and.not.include('restore');
  });

  it('names --primary-is-dead if only another operator could promote a standby', () => {
    const advise = (hearsStandby: boolean): string =>
      describeForcedPromotion(viewOf({ isCutOff: true, hearsStandby }));
    expect(advise(true)).to.match(/promote orders pg2 --accept-data-loss$/);
    expect(advise(false)).to.match(/promote orders pg2 --accept-data-loss --primary-is-dead$/);
  });
});

describe('an outage in which the operators take turns', () => {
  const unheard = viewOf({ isCutOff: false, hearsStandby: false });

  it('needs a running server that the leader does not hear', () => {
    const stopped = unheard.servers.map((each) => ({ ...each, task: null }));
    expect(findOutage([unheard])).not.to.equal(null);
    expect(findOutage([viewOf({ isCutOff: true, hearsStandby: true })])).to.equal(null);
    expect(findOutage([{ ...unheard, servers: stopped }])).to.equal(null);
  });

  it('leaves time for a delayed failover in every turn', () => {
    const failover = { ...unheard.spec.failover, ttlMs: 5_000, delayMs: 30_000 };
    const outage = findOutage([{ ...unheard, spec: { ...unheard.spec, failover } }])!;
    const seconds = [0, 1, 2, 20].map((count) => turnDurationMs(outage, count) / 1000);
    expect(seconds).to.deep.equal([45, 95, 155, 3_635]);
  });
});
