import { expect } from 'chai';
import { createLogger } from 'winston';
import { createLeaderDispatcher } from '../../src/adapters/control/local-server';
import { type ApiRequestHandler } from '../../src/adapters/page/request-coalescing';
import { type DashboardData } from '../../src/core/reporting/overview';
import {
  startInProcessOperator,
  type InProcessOperator,
} from '../integration/support/in-process-operator';
import { eventually } from '../support/eventually';
import { empty } from '../support/world';

const key = Buffer.alloc(32, 7);
const log = createLogger({ silent: true });

describe('overview requests from the web UI', () => {
  let operator: InProcessOperator;
  let leader: ApiRequestHandler;
  let follower: ApiRequestHandler;

  before(async () => {
    operator = await startInProcessOperator(empty(), key);
    const operatorKey = (): Buffer => key;
    leader = createLeaderDispatcher({
      routes: operator.routes,
      notLeader: () => null,
      operatorKey,
      log,
    });
    follower = createLeaderDispatcher({
      routes: [],
      notLeader: () => ({ notLeader: true, leader: `127.0.0.1:${operator.port}` }),
      operatorKey,
      log,
    });
  });

  after(() => operator.stop());

  async function overview(ask: ApiRequestHandler, cluster: string): Promise<DashboardData> {
    const path = `/v1/overview/${cluster}`;
    const { status, body } = await ask({ method: 'GET', path, body: null });
    expect(status, body).to.equal(200);
    return JSON.parse(body) as DashboardData;
  }

  it('get the same response from the operator leader and from a follower', async () => {
    await eventually(async () => {
      const { cluster } = await overview(leader, '');
      expect(cluster?.decision.rule).to.equal('await-servers');
    });
    const [own, passedOn] = await Promise.all([
      overview(leader, 'orders'),
      overview(follower, 'orders'),
    ]);
    expect(passedOn).to.deep.equal({ ...own, at: passedOn.at });
    expect(own.clusters).to.have.length(1);
    expect(own.cluster?.events.map(({ rule }) => rule)).to.include('declare');
  });

  it('return no details for an unknown cluster', async () => {
    const { clusters, cluster } = await overview(follower, 'missing');
    expect(clusters.map(({ name }) => name)).to.deep.equal(['orders']);
    expect(cluster).to.equal(null);
  });

  it('fail with an explanation if there is no operator leader', async () => {
    const leaderless = createLeaderDispatcher({
      routes: [],
      notLeader: () => ({ notLeader: true, leader: null }),
      operatorKey: () => key,
      log,
    });
    const { status, body } = await leaderless({ method: 'GET', path: '/v1/overview/', body: null });
    expect(status).to.equal(503);
    expect((JSON.parse(body) as { message: string }).message).to.include(
      'There is currently no operator leader',
    );
  });
});
