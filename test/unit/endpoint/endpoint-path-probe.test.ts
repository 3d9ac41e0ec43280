import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { type EndpointRoute } from '../../../src/core/swarm/endpoint/route';
import { PathProbe } from '../../../src/endpoint/path-probe';

const OPEN = {
  kind: 'open',
  to: [{ server: 'pg1', address: '10.0.1.1', port: 5432, proxy: { address: '10.0.2.1' } }],
} as unknown as EndpointRoute;
const HELD: EndpointRoute = { kind: 'held', because: 'no server is accepting writes' };

describe("the probe of a client's path through an endpoint", () => {
  for (const [name, route, silent, isUnresponsive, rounds, problem, isKilled] of [
    ['finds nothing on a working path', OPEN, '', false, 4, null, false],
    ['tolerates two failures', OPEN, '127.0.0.1', true, 2, null, false],
    ['names a server that it cannot reach', OPEN, '10.0.2.1', false, 4, 'pg1', false],
    ['spares a proxy that is only full', OPEN, '127.0.0.1', false, 9, 'HAProxy', false],
    ['ignores that clients wait for a primary', HELD, '127.0.0.1', false, 9, null, false],
    ['kills a hung proxy', OPEN, '127.0.0.1', true, 4, 'HAProxy', true],
    ['kills a proxy that hung during a pause', HELD, '127.0.0.1', true, 4, 'HAProxy', true],
  ] as const) {
    it(name, async () => {
      const kill = sinon.spy();
      const probe = new PathProbe({
        program: { name: 'HAProxy', appliedRoute: route, kill },
        ...{ port: 6432, isProxy: true, log: createLogger({ silent: true }) },
        isUnresponsive: () => isUnresponsive,
        answers: (host) => Promise.resolve(host !== silent),
      });
      for (let round = 0; round < rounds; round += 1) await probe.check();
      expect([probe.problem, kill.called]).to.deep.equal([
        problem === null ? null : `${problem} is not answering new connections`,
        isKilled,
      ]);
    });
  }
});
