/** The endpoints' status, from its measurement to conditions, warnings and metrics. */
import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { createLogger } from 'winston';
import { parseEndpointAnnouncement } from '../../../src/adapters/control/endpoint-announcement';
import { collectWarnings } from '../../../src/core/reporting/conditions/warnings';
import { decide } from '../../../src/core/reconcile/decide';
import {
  keepOneServer,
  type EndpointRoute,
  type ServerRoutingReport,
} from '../../../src/core/swarm/endpoint/route';
import { hasUnsafeTransactionPooling } from '../../../src/core/swarm/endpoint/pgbouncer';
import { type EndpointAnnouncement } from '../../../src/core/swarm/endpoint/status';
import { type EndpointStatus } from '../../../src/core/model/types/endpoint';
import { collectClusterSamples } from '../../../src/core/reporting/metrics/cluster';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { type Spec } from '../../../src/core/model/spec/spec';
import { buildClusterStatus, type ClusterStatus } from '../../../src/core/reporting/status';
import { StatusMonitor } from '../../../src/endpoint/status-monitor';
import { EndpointCoordinator } from '../../../src/instance/endpoint-coordinator';
import { running, spec, withReport, withSpec } from '../../support/world';

const log = createLogger({ silent: true });
const LOAD = { clients: 45, waiting: 3, waitedMs: 200, connections: 42, connectionsMax: 42 };
const REPORT: ServerRoutingReport = {
  ...{ server: 'pg1', servers: ['pg1'], term: 1, serves: 'writes', isEnding: false },
  ...{ address: '10.0.0.2', port: 5432, database: 'app' },
  settings: { pooling: 'session', clientsMax: 100, connectionsMax: 42 },
};
const on = (node: string, changes: Partial<EndpointAnnouncement> = {}): EndpointAnnouncement => ({
  ...{ kind: 'rw', node, servers: ['pg1'], load: LOAD },
  ...changes,
});

describe('endpoint status', () => {
  let nowMs: number;
  beforeEach(() => {
    nowMs = 0;
    stub(performance, 'now').callsFake(() => nowMs);
  });
  afterEach(() => restore());

  describe('in the endpoint', () => {
    const monitorOf = (appliedRoute: EndpointRoute): StatusMonitor =>
      new StatusMonitor(
        { name: 'HAProxy', appliedRoute, measureEveryMs: 1, measure: () => Promise.resolve(LOAD) },
        log,
      );

    it('omits a stale measurement, and names the program', async () => {
      const monitor = monitorOf({ kind: 'open', to: [REPORT] });
      await monitor.measure();
      expect(monitor.status()).to.deep.equal({ servers: ['pg1'], load: LOAD });
      nowMs = 5001;
      expect(monitor.status()).to.deep.equal({
        servers: ['pg1'],
        problem: 'HAProxy is not responding',
      });
    });

    it('does not attribute a wait during a pause to the reopened route', async () => {
      const load = { ...LOAD, waitedMs: 6000 };
      const program = {
        ...{ name: 'PgBouncer' as const, measureEveryMs: 1, measure: () => Promise.resolve(load) },
        appliedRoute: { kind: 'held', because: 'no server is accepting writes' } as EndpointRoute,
      };
      const monitor = new StatusMonitor(program, log);
      await monitor.measure();
      expect(monitor.status()).to.deep.equal({ servers: [], load });
      program.appliedRoute = { kind: 'open', to: [REPORT] };
      expect(monitor.status()).to.deep.equal({ servers: ['pg1'] });
      await monitor.measure();
      expect(monitor.status()).to.deep.equal({ servers: ['pg1'], load });
    });

    it('reports a pause only after five seconds', async () => {
      const monitor = monitorOf({ kind: 'held', because: 'no server is accepting writes' });
      expect(monitor.status()).not.to.have.property('problem');
      nowMs = 5001;
      await monitor.measure();
      expect(monitor.status().problem).to.equal('no server is accepting writes');
    });

    it('keeps a pooled read-only endpoint on its standby while others come and go', () => {
      const open = (...names: string[]): EndpointRoute => ({
        kind: 'open',
        to: names.map((server) => ({ ...REPORT, server })),
      });
      expect(keepOneServer(open('pg2', 'pg3'), ['pg1'], 1)).to.deep.equal(open('pg3'));
      expect(keepOneServer(open('pg2', 'pg3', 'pg4'), ['pg3'], 0)).to.deep.equal(open('pg3'));
      expect(keepOneServer(open('pg2'), ['pg3'], 1)).to.deep.equal(open('pg2'));
    });
  });

  describe('in a server', () => {
    let coordinator: EndpointCoordinator;
    const poll = async (endpoint: string, status?: EndpointAnnouncement) => {
      nowMs += 1;
      const request = { endpoint, known: null, isHeld: false, status: status ?? null };
      return await coordinator.answer(request, new AbortController().signal);
    };
    beforeEach(() => {
      coordinator = new EndpointCoordinator(Buffer.from('key'), log);
      coordinator.setReportSource(() => REPORT);
    });

    it('is replaced by that of a restarted endpoint, and expires', async () => {
      await poll('old', on('n1', { problem: 'stale' }));
      await poll('new', on('n1'));
      expect(coordinator.report()).to.deep.equal({ endpoints: [on('n1')] });
      nowMs += 8001;
      expect(coordinator.report()).to.deep.equal({ endpoints: [] });
    });

    it('still covers the other endpoints if one sends a malformed status', async () => {
      await poll('new', on('n1'));
      const request = { endpoint: 'broken', known: null, isHeld: false, status: null };
      await coordinator.answer(request, new AbortController().signal);
      expect(coordinator.report()).to.deep.equal({ endpoints: [on('n1')] });
    });

    it('tells an endpoint about its peers and the connections of the other kind', async () => {
      const peer = (id: number) => ({ id, address: `10.0.0.${id}`, port: 5432 });
      await poll('a', on('n1', { peer: peer(7) }));
      await poll('b', on('n1', { kind: 'ro', peer: peer(8) }));
      await poll('c', on('n2', { kind: 'ro', servers: ['pg2'] }));
      const { neighbors } = await poll('d', on('n2', { peer: peer(5) }));
      expect(neighbors).to.deep.equal({ peers: [peer(5), peer(7)], sharedConnections: 42 });
    });

    it('is ignored if it is malformed', () => {
      expect(parseEndpointAnnouncement(on('n1'))).to.deep.equal(on('n1'));
      for (const change of [
        { load: null },
        { servers: 'pg1' },
        { peer: { id: 1, port: 1, address: 'a\nb' } },
      ]) {
        expect(parseEndpointAnnouncement({ ...on('n1'), ...change })).to.equal(null);
      }
    });
  });

  describe('in the operator', () => {
    const cluster = running({
      endpoint: {
        port: 6432,
        readOnlyPort: null,
        pooling: 'session',
        clientsMax: 100,
        networks: [],
      },
    });
    function statusWith(...endpoints: EndpointStatus[]): ClusterStatus {
      const situation = withReport(cluster, 'pg1', { endpoints });
      return buildClusterStatus(buildClusterView(situation, situation.state!), decide(situation));
    }
    const conditionOf = ({ conditions }: ClusterStatus): unknown =>
      conditions.find(({ type }) => type === 'EndpointReady');
    const warningOf = ({ warnings }: ClusterStatus): string | undefined =>
      warnings.find(({ reason }) => reason === 'ClientsWaiting')?.message;

    it('makes EndpointReady true only if every endpoint is routing', () => {
      expect(conditionOf(statusWith(on('n1'), on('n2')))).to.include({ status: 'True' });
      expect(conditionOf(statusWith(on('n1')))).to.include({
        status: 'False',
        message: 'the endpoint on n2 is not in contact with pg1',
      });
      const hung = on('n2', { problem: 'HAProxy is not responding' });
      expect(conditionOf(statusWith(on('n1'), hung))).to.include({
        status: 'False',
        reason: 'NotRouting',
      });
    });

    it('makes ClientsServed false once clients have waited for ten seconds', () => {
      const reasonAfter = (waitedMs: number): string | undefined =>
        statusWith(on('n1', { load: { ...LOAD, waitedMs } })).conditions.find(
          ({ type }) => type === 'ClientsServed',
        )?.reason;
      expect(reasonAfter(9999)).not.to.equal('PoolExhausted');
      expect(reasonAfter(10_000)).to.equal('PoolExhausted');
    });

    it('warns about long waits and about the client limit', () => {
      expect(warningOf(statusWith(on('n1')))).to.equal(undefined);
      expect(warningOf(statusWith(on('n1', { load: { ...LOAD, waitedMs: 7500 } })))).to.include(
        'up to 7 s at the endpoint on n1 (45 clients, 3 waiting, 42 of 42 server connections)',
      );
      expect(warningOf(statusWith(on('n1', { load: { ...LOAD, clients: 100 } })))).to.include(
        'Raise endpoint.maxClients',
      );
    });

    it('exports the load, but no zeros for an endpoint without a measurement', () => {
      const samples = collectClusterSamples(
        statusWith(on('n1'), { kind: 'rw', node: 'n2', servers: [] }),
      )
        .filter(({ name }) => name.startsWith('pgswarm_endpoint_'))
        .map(({ name, labels, value }) => `${name} ${labels['endpoint_node']} ${value}`);
      expect(samples).to.deep.equal([
        'pgswarm_endpoint_clients n1 45',
        'pgswarm_endpoint_clients_waiting n1 3',
        'pgswarm_endpoint_wait_seconds n1 0.2',
        'pgswarm_endpoint_server_connections n1 42',
        'pgswarm_endpoint_server_connections_limit n1 42',
      ]);
    });
  });
});

describe('a pooler that does not verify the servers', () => {
  const isReported = (changes: Partial<Spec>, servers = running()): boolean => {
    const situation = withSpec(servers, changes);
    return collectWarnings(buildClusterView(situation, situation.state!)).some(
      ({ reason }) => reason === 'ServersNotAuthenticated',
    );
  };

  it('is reported if TLS is required and the network is not encrypted', () => {
    const endpoint = {
      pooling: 'session',
      port: 5432,
      readOnlyPort: 5433,
      clientsMax: 100,
      networks: [],
    } as const;
    const tls = { mode: 'required' } as const;
    const network = { ...spec().network, encrypted: true } as const;
    expect(isReported({ tls, endpoint })).to.equal(true);
    expect(isReported({ tls, endpoint: { ...endpoint, pooling: 'none' } })).to.equal(false);
    expect(isReported({ tls, endpoint, network })).to.equal(false);
    expect(isReported({ endpoint })).to.equal(false);
    const one = withReport(running(), 'pg1', { isVerifiable: true });
    expect(isReported({ tls, endpoint }, one)).to.equal(true);
    expect(isReported({ tls, endpoint }, withReport(one, 'pg2', { isVerifiable: true }))).to.equal(
      false,
    );
  });
});

describe('transaction pooling', () => {
  for (const [version, pooling, expected] of [
    ['1.24.2', 'transaction', true],
    ['1.26.1', 'transaction', true],
    ['1.26.1', 'session', false],
    ['1.26.2', 'transaction', false],
    ['1.27.0', 'transaction', false],
  ] as const) {
    it(`is ${expected ? '' : 'not '}reported for ${pooling} pooling with PgBouncer ${version}`, () => {
      const flag = hasUnsafeTransactionPooling(`PgBouncer ${version}\nlibevent 2.1.12`)
        ? ({ hasUnsafeTransactionPooling: true } as const)
        : {};
      const endpoints = [{ kind: 'rw' as const, node: 'n1', servers: ['pg1'], ...flag }];
      const endpoint = { pooling, port: 6432, readOnlyPort: null, clientsMax: 100, networks: [] };
      const situation = withReport(withSpec(running(), { endpoint }), 'pg1', { endpoints });
      const warnings = collectWarnings(buildClusterView(situation, situation.state!));
      expect(warnings.some(({ reason }) => reason === 'PoolerVulnerable')).to.equal(expected);
    });
  }
});
