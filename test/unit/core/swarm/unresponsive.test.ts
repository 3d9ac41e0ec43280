import { expect } from 'chai';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { describeUnresponsiveServer } from '../../../../src/core/swarm/servers/unresponsive';
import { NOW_MS, running, withReport, withSwarm } from '../../../support/world';

const TASK = {
  ...{ id: 'task-1', service: 'pgswarm-orders-pg1', nodeId: 'id-n1', error: null },
  ...{ state: 'running', desiredState: 'running', createdAt: '2026-01-01T00:00:00.000Z' },
};

describe('a running primary that the leader does not hear', () => {
  function describeAfter(silentMs: number): string {
    const unheard = withSwarm(withReport(running(), 'pg1', null), { tasks: [TASK] });
    const observation = { ...unheard.observation, leadingSinceMs: NOW_MS - silentMs };
    const view = buildClusterView({ ...unheard, observation }, unheard.state!);
    return describeUnresponsiveServer(view.primary!, view);
  }

  it("is blamed on the leader's link only once a failed node would have been noticed", () => {
    expect(describeAfter(60_000)).to.equal(
      'pg1 on n1 has not reported (Swarm task state: running)',
    );
    expect(describeAfter(91_000)).to.match(/restart the operator leader's container$/);
  });
});
