import { expect } from 'chai';
import { routeFor, type RouteReport } from '../../src/core/endpoint/route';

const report = (server: string, changes: Partial<RouteReport> = {}): RouteReport => ({
  server,
  term: 1,
  serves: 'reads',
  isEnding: false,
  address: `10.0.200.${server.slice(2)}`,
  port: 5432,
  servers: ['pg1', 'pg2', 'pg3'],
  database: 'app',
  settings: { pooling: 'session', clientsMax: 1000, connectionsMax: 28 },
  ...changes,
});
const primary = (server: string, changes: Partial<RouteReport> = {}): RouteReport =>
  report(server, { serves: 'writes', ...changes });

/** Returns the names of the destination servers, or the reason why clients are paused. */
const said = (kind: 'rw' | 'ro', ...reports: readonly RouteReport[]): string => {
  const route = routeFor(kind, reports);
  return route.kind === 'open' ? route.to.map(({ server }) => server).join(' ') : route.because;
};

describe('the route of an endpoint', () => {
  for (const { name, reports, rw, ro } of [
    {
      name: 'leads to the primary, and to the standbys',
      reports: [report('pg3'), primary('pg1'), report('pg2')],
      rw: 'pg1',
      ro: 'pg2 pg3',
    },
    {
      name: 'leads reads to the primary where it is alone',
      reports: [primary('pg1')],
      rw: 'pg1',
      ro: 'pg1',
    },
    {
      name: 'waits when nobody answers',
      reports: [],
      rw: 'no server accepts writes',
      ro: 'no server accepts writes',
    },
    {
      name: 'waits for a primary, and goes on reading',
      reports: [report('pg2'), report('pg3', { serves: 'nothing' })],
      rw: 'no server accepts writes',
      ro: 'pg2',
    },
    {
      name: 'waits before the primary stops',
      reports: [primary('pg1', { isEnding: true }), report('pg2')],
      rw: 'pg1 is about to stop',
      ro: 'pg2',
    },
    {
      name: 'prefers the primary of the newest term',
      reports: [primary('pg1', { term: 4 }), primary('pg2', { term: 5 })],
      rw: 'pg2',
      ro: 'pg2',
    },
    {
      name: 'sends nobody to a primary that was replaced and does not know it',
      reports: [primary('pg1', { term: 4 }), report('pg2', { term: 5, serves: 'nothing' })],
      rw: 'pg1 was replaced, and its successor is not there yet',
      ro: 'pg1 was replaced, and its successor is not there yet',
    },
    {
      name: 'leaves out a standby that is about to stop',
      reports: [primary('pg1'), report('pg2', { isEnding: true }), report('pg3')],
      rw: 'pg1',
      ro: 'pg3',
    },
  ]) {
    it(name, () => {
      expect([said('rw', ...reports), said('ro', ...reports)]).to.deep.equal([rw, ro]);
    });
  }
});
