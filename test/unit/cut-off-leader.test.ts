/** A leader that reaches no other operator must not mistake the servers it hears for the whole cluster. */
import { expect } from 'chai';
import { buildClusterView } from '../../src/core/build-view';
import { describeForcedPromotion } from '../../src/core/failover/forced-promotion';
import { isOutOfTouch } from '../../src/core/overlay/resignation';
import { type ClusterView } from '../../src/core/situation';
import { running, stoppedReport, withReport } from '../support/world';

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
  const servers = view.servers.map((each) =>
    each === view.primary || options.hearsStandby ? each : { ...each, report: null },
  );
  const spec = { ...view.spec, failover: { ...view.spec.failover, mode: 'automatic' as const } };
  return { ...view, spec, servers, situation: { ...situation, observation } };
}

describe('a leader whose primary cannot start and has no peers', () => {
  it('is out of touch unless it hears a standby', () => {
    expect(isOutOfTouch(viewOf({ isCutOff: true, hearsStandby: false }))).to.equal(true);
    expect(isOutOfTouch(viewOf({ isCutOff: true, hearsStandby: true }))).to.equal(false);
  });

  it('stays in office if the cluster has no other server', () => {
    const view = viewOf({ isCutOff: true, hearsStandby: false });
    expect(isOutOfTouch({ ...view, servers: [view.primary!] })).to.equal(false);
  });

  it('advises a restore only if it could hear a running standby', () => {
    const advise = (isCutOff: boolean): string => {
      const view = viewOf({ isCutOff, hearsStandby: false });
      const change = { phase: 'promoting' } as NonNullable<ClusterView['state']['change']>;
      return describeForcedPromotion({ ...view, state: { ...view.state, change } });
    };
    expect(advise(false)).to.include('into a new cluster');
    expect(advise(true)).to.match(/pgswarm promote \w+ SERVER --accept-data-loss$/);
  });
});
