import { expect } from 'chai';
import { type ObservedSwarm } from '../../../src/core/model/observation';
import { SwarmView } from '../../../src/operator/cluster/swarm-view';
import { running } from '../../support/world';

describe('observing Swarm', () => {
  it('reports a request that failed after the wait had ended, until one succeeds', async () => {
    const requests: { resolve: (seen: ObservedSwarm) => void; reject: (error: Error) => void }[] =
      [];
    const logged: string[] = [];
    const view = new SwarmView({
      cluster: 'orders',
      swarm: {
        observe: () => new Promise((resolve, reject) => requests.push({ resolve, reject })),
      },
      clock: { monotonicMs: () => 0, now: () => new Date(0) },
      onObserved: () => undefined,
      onFailure: (message) => logged.push(message),
      onLateResponse: () => undefined,
    });
    expect(await view.refresh(0)).to.equal(null);
    requests[0]!.reject(new Error('timed out'));
    await new Promise(setImmediate);
    expect(await view.refresh(0)).to.equal('timed out');
    expect(logged).to.deep.equal(['timed out']);
    requests[1]!.resolve(running().observation.swarm!);
    expect(await view.refresh(0)).to.equal(null);
  });
});
