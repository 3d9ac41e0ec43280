import { Resolver } from 'node:dns/promises';
import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { type SignedHttpClient } from '../../../src/adapters/control/signed-client';
import { type EndpointAnnouncement } from '../../../src/core/swarm/endpoint/status';
import { RouteWatcher } from '../../../src/endpoint/route-watcher';

describe("an endpoint whose server has vanished from Swarm's DNS", () => {
  afterEach(() => restore());

  it('returns to the last working address after a failed poll', async () => {
    stub(Resolver.prototype, 'resolve4')
      .rejects(new Error('ENOTFOUND'))
      .onFirstCall()
      .resolves(['192.0.2.7']);
    const request = stub().resolves({ status: 200, body: '{"digest":"a","report":{}}' });
    request.onSecondCall().rejects(new Error('timed out'));
    const answered: boolean[] = [];
    const watcher: RouteWatcher = new RouteWatcher({
      ...{ cluster: 'orders', server: 'pg1', peerPort: 1, endpoint: 'n1' },
      exchange: { request } as unknown as SignedHttpClient,
      isDrained: () => true,
      isApplied: () => true,
      status: () => ({}) as EndpointAnnouncement,
      onNeighbors: () => undefined,
      onReport: (report) => {
        if (answered.push(report !== null) === 3) watcher.close();
      },
    });
    await watcher.run();
    expect(answered).to.deep.equal([true, false, true]);
    expect(request.lastCall.firstArg).to.include({ host: '192.0.2.7' });
  });
});
