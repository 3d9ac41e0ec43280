import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { switchover, withReport, withState, withSwarm } from '../../../support/world';

describe('a promotion that waits for its server', () => {
  const waiting = withReport(switchover().promoting, 'pg2', null);
  const { services, nodes } = waiting.observation.swarm!;
  const removed = withSwarm(waiting, {
    services: services.filter(({ name }) => !name.endsWith('pg2')),
  });
  const rejoined = (hostname: string): ClusterSnapshot =>
    withSwarm(waiting, {
      nodes: nodes.map((node) => (node.hostname === hostname ? { ...node, id: 'new' } : node)),
    });

  it('recreates a removed service', () => {
    expect(decide(removed)).to.include({ rule: 'services-create', because: 'pg2 has no service' });
  });

  it('follows a node that has rejoined with a new ID', () => {
    const { rule, because } = decide(rejoined('n2'));
    expect(rule).to.equal('service-update');
    expect(because).to.match(/pg2 .*node\.id==new/);
  });

  it('does not restart a server that is reporting', () => {
    expect(decide(rejoined('n1')).rule).to.equal('promotion-await');
  });

  it('changes nothing while the cluster is paused', () => {
    const paused = withState(removed, { paused: { by: 'ada', since: removed.now } });
    expect(decide(paused).steps).to.deep.equal([]);
  });
});
