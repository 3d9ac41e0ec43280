import { expect } from 'chai';
import { REPLAY_PAUSED } from '../../../../src/core/availability/replication/paused-replay';
import { chooseRoute, type ServerRoutingReport } from '../../../../src/core/swarm/endpoint/route';
import { type PostgresReport } from '../../../../src/core/model/protocol';
import { createStalenessTracker } from '../../../../src/instance/endpoint-report';

const report = (
  server: string,
  changes: Partial<ServerRoutingReport> = {},
): ServerRoutingReport => ({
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
const primary = (server: string, changes: Partial<ServerRoutingReport> = {}): ServerRoutingReport =>
  report(server, { serves: 'writes', ...changes });

/** Returns the names of the destination servers, or the reason why clients are paused. */
const said = (kind: 'rw' | 'ro', ...reports: readonly ServerRoutingReport[]): string => {
  const route = chooseRoute(kind, reports);
  return route.kind === 'open' ? route.to.map(({ server }) => server).join(' ') : route.because;
};

describe('endpoint routing', () => {
  for (const { name, reports, rw, ro } of [
    {
      name: 'routes writes to the primary and reads to the standbys',
      reports: [report('pg3'), primary('pg1'), report('pg2')],
      rw: 'pg1',
      ro: 'pg2 pg3',
    },
    {
      name: 'routes reads to the primary if there is no standby',
      reports: [primary('pg1')],
      rw: 'pg1',
      ro: 'pg1',
    },
    {
      name: 'pauses clients if no server responds',
      reports: [],
      rw: 'no server is accepting writes',
      ro: 'no server is accepting writes',
    },
    {
      name: 'pauses writes but serves reads without a primary',
      reports: [report('pg2'), report('pg3', { serves: 'nothing' })],
      rw: 'no server is accepting writes',
      ro: 'pg2',
    },
    {
      name: 'pauses writes before the primary stops',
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
      name: 'never routes to a stale primary',
      reports: [primary('pg1', { term: 4 }), report('pg2', { term: 5, serves: 'nothing' })],
      rw: 'pg1 is no longer the primary, and the new primary is not available yet',
      ro: 'pg1 is no longer the primary, and the new primary is not available yet',
    },
    {
      name: 'excludes a standby that is about to stop',
      reports: [primary('pg1'), report('pg2', { isEnding: true }), report('pg3')],
      rw: 'pg1',
      ro: 'pg3',
    },
  ]) {
    it(name, () => {
      expect([said('rw', ...reports), said('ro', ...reports)]).to.deep.equal([rw, ro]);
    });
  }

  it('closes sessions only if the primary is about to stop or has been replaced', () => {
    const closes = (...reports: readonly ServerRoutingReport[]): boolean => {
      const route = chooseRoute('rw', reports);
      return route.kind === 'held' && route.closesSessions === true;
    };
    expect({
      silent: closes(report('pg2')),
      slow: closes(report('pg1', { serves: 'nothing', isUnresponsive: true })),
      stopping: closes(primary('pg1', { isEnding: true })),
      replaced: closes(primary('pg1'), report('pg2', { term: 2 })),
    }).to.deep.equal({ silent: false, slow: false, stopping: true, replaced: true });
  });

  it('waits for a slow standby without closing the sessions of readers', () => {
    expect(chooseRoute('ro', [primary('pg1'), report('pg3')], ['pg2'])).to.deep.equal({
      kind: 'held',
      because: 'waiting for a response from pg2',
    });
  });
});

describe('a standby that has stopped streaming', () => {
  const stale = report('pg2', { isStale: true });

  it('serves reads only while no server has newer rows', () => {
    expect(said('ro', primary('pg1'), stale, report('pg3'))).to.equal('pg3');
    expect(said('ro', primary('pg1'), stale)).to.equal('pg1');
    expect(said('ro', stale)).to.equal('pg2');
  });

  it('is stale after 30 seconds of paused replay', () => {
    const receiver = { status: 'streaming' };
    const paused = {
      state: 'standby',
      upstreamLsn: '0/1',
      receiver,
      heldBy: REPLAY_PAUSED,
    } as PostgresReport;
    const isStale = createStalenessTracker();
    expect([0, 30_001].map((nowMs) => isStale(paused, 1, nowMs))).to.deep.equal([false, true]);
  });

  it('is stale after 30 seconds in one term', () => {
    const standby = (status: string): PostgresReport =>
      ({ state: 'standby', upstreamLsn: '0/1', receiver: { status } }) as PostgresReport;
    const isStale = createStalenessTracker();
    const steps = [
      ['streaming', 1, 0],
      ['waiting', 1, 30],
      ['waiting', 1, 31],
      ['waiting', 2, 32],
      ['waiting', 2, 63],
      ['streaming', 2, 64],
    ] as const;
    const verdicts = steps.map(([status, term, s]) => isStale(standby(status), term, s * 1000));
    expect(verdicts).to.deep.equal([false, false, true, false, true, false]);
  });
});
