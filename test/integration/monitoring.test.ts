/**
 * Tests the monitoring manifests with a real Prometheus. It discovers an in-process operator and an
 * instance manager with PostgreSQL through a fake Docker API.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { type Server } from 'node:http';
import { connect, createServer, type Server as NetServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { serveMetrics } from '../../src/adapters/metrics/metrics-server';
import { eventually } from '../support/eventually';
import { alertRules, metricsNamedIn, MONITORING, readMonitoring } from '../support/monitoring';
import { empty, spec } from '../support/world';
import { serveFakeTaskApi } from './support/fake-task-api';
import { freePort } from '../support/free-port';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { startInProcessOperator, type InProcessOperator } from './support/in-process-operator';
import { findPrometheus, Prometheus, promtool } from './support/prometheus';

const CLUSTER = 'orders';
/** As on the control network, tasks use different addresses and the same port. */
const OPERATOR_ADDRESS = '127.0.0.2';
const INSTANCE_ADDRESS = '127.0.0.3';

/** The cluster has one server, because local servers cannot share a port. */
const declared = spec({
  cluster: CLUSTER,
  servers: [{ name: 'pg1', node: { hostname: 'n1' }, port: 5432 }],
  failover: { ...spec().failover, mode: 'automatic' },
  postgres: { ...spec().postgres, parameters: { shared_buffers: '32MB' } },
});

describe('monitoring with a real Prometheus', function () {
  this.timeout(180_000);

  const programs = findPrometheus() ?? '';
  const binDirectory = findBinDirectory() ?? '';
  const key = randomBytes(32);
  let root = '';
  let metricsPort = 0;
  let operator: InProcessOperator;
  let instance: InstanceProcess;
  let prometheus: Prometheus;
  const servers: (Server | NetServer)[] = [];
  let shown: { readonly operator: string; readonly instance: string };

  before(async function () {
    if (programs === '' || binDirectory === '' || runAs() === null) {
      console.log('    skipped: needs Prometheus, PostgreSQL and the user postgres');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-monitoring-'));
    chmodSync(root, 0o755);
    operator = await startInProcessOperator(empty(declared), key);
    const leaderPort = operator.port;
    instance = new InstanceProcess({
      ...{ root, cluster: CLUSTER, server: 'pg1', key, leaderPort, binDirectory },
    });
    await instance.start();
    metricsPort = await freePort();
    servers.push(
      await serveMetrics(
        { port: metricsPort, host: OPERATOR_ADDRESS },
        operator.metrics.exposition,
        createLogger({ silent: true }),
      ),
    );
    servers.push(passOn({ port: metricsPort, host: INSTANCE_ADDRESS }, () => instance.httpPort));
    const socket = join(root, 'docker.sock');
    const own = { cluster: CLUSTER, name: 'pg1' };
    servers.push(
      await serveFakeTaskApi(
        socket,
        [
          ...[{ service: 'pgswarm_operator', address: OPERATOR_ADDRESS, server: null, port: null }],
          ...[
            { service: 'pgswarm-orders-pg1', address: INSTANCE_ADDRESS, server: own, port: 5432 },
          ],
          ...[{ service: 'shop', address: '127.0.0.4', server: null, port: 80 }],
        ].map((task) => ({ ...task, node: 'n1' })),
      ),
    );
    prometheus = await Prometheus.start(programs, join(root, 'prometheus'), {
      socket,
      metricsPort,
    });
  });

  after(async () => {
    if (root === '') return;
    await prometheus.stop();
    await instance.die();
    await operator.stop();
    for (const server of servers) server.close();
    rmSync(root, { recursive: true, force: true });
  });

  /** Waits until the expression has the given value in Prometheus. */
  const becomes = async (expression: string, value: number): Promise<void> => {
    await eventually(async () => {
      expect(await prometheus.value(expression), expression).to.equal(value);
    });
  };
  const grows = async (expression: string, beyond: number): Promise<void> => {
    await eventually(async () => {
      expect(await prometheus.value(expression), expression).to.be.above(beyond);
    });
  };
  const shownBy = async (address: string): Promise<Response> =>
    await fetch(`http://${address}:${metricsPort}/metrics`);

  it('discovers only the operator and the instance manager through Docker', async () => {
    await becomes('sum(up)', 2);
    const targets = (await prometheus.query('up')).map(({ metric }) => metric);
    expect(
      targets.map(({ instance: name, node }) => `${name ?? ''} ${node ?? ''}`),
    ).to.have.members(['pgswarm_operator@n1 n1', 'pgswarm-orders-pg1@n1 n1']);
  });

  it('reports the leader, the primary, and no lease for a single server', async () => {
    await becomes('pgswarm_operator_leader', 1);
    await becomes('pgswarm_cluster_primary_up{cluster="orders"}', 1);
    await becomes('pgswarm_cluster_primary_info{cluster="orders", server="pg1"}', 1);
    await becomes('pgswarm_instance_role{cluster="orders", server="pg1", role="primary"}', 1);
    expect(await prometheus.query('{__name__=~"pgswarm_.*_lease_.*"}')).to.deep.equal([]);
  });

  it('counts loop iterations, decisions, writes and heartbeats', async () => {
    await grows('sum(pgswarm_operator_decisions_total{rule="initialise"})', 0);
    const counts = [
      'pgswarm_operator_round_duration_seconds_count',
      'pgswarm_operator_store_writes_total{record="state", outcome="done"}',
      'pgswarm_operator_store_writes_total{record="leader", outcome="done"}',
      'pgswarm_instance_operator_request_duration_seconds_count',
    ];
    for (const count of counts) await grows(count, 1);
  });

  it('counts archived WAL and PostgreSQL starts and crashes', async () => {
    await becomes('pgswarm_instance_up', 1);
    const archived = 'pgswarm_instance_archived_bytes_total';
    const before = await eventually(() => prometheus.value(archived));
    await instance.sql('CREATE TABLE filled (n int); SELECT pg_switch_wal()');
    await grows(archived, before);
    process.kill(instance.postmasterPid, 'SIGKILL');
    await grows('pgswarm_instance_postmaster_crashes_total', 0);
    await grows('pgswarm_instance_postmaster_starts_total', 1);
    await becomes('pgswarm_instance_up', 1);
  });

  it("exposes metrics that pass promtool's checks", async () => {
    const exposition = await (await shownBy(OPERATOR_ADDRESS)).text();
    const response = await shownBy(INSTANCE_ADDRESS);
    expect(response.headers.get('content-type')).to.match(/^text\/plain; version=0\.0\.4/);
    shown = { operator: exposition, instance: await response.text() };
    for (const text of Object.values(shown)) await promtool(programs, ['check', 'metrics'], text);
  });

  it('exposes no secrets', () => {
    for (const text of Object.values(shown)) {
      expect(text).to.not.match(/password/);
      expect(text).to.not.include(key.toString('hex'));
    }
  });

  for (const file of ['alerts.yml', 'dashboard.json']) {
    it(`exposes every metric used in ${file}`, () => {
      const types = Object.values(shown)
        .join('\n')
        .matchAll(/^# TYPE (\w+) (\w+)$/gm);
      const names = [...types].flatMap(([, name = '', kind]) =>
        kind === 'histogram' ? [`${name}_bucket`, `${name}_count`, `${name}_sum`] : [name],
      );
      const named = metricsNamedIn(readMonitoring(file));
      expect(named.filter((name) => !names.includes(name))).to.deep.equal([]);
    });
  }

  it('evaluates every dashboard query and gets data for most', async () => {
    const expressions = expressionsOf(readMonitoring('dashboard.json'));
    expect(expressions).to.have.length.above(30);
    // These series can be absent for a single healthy, idle server without backups.
    const absent =
      /backup_last|drill_last|window_start|condition|write_gap|lag_bytes|decisions|off_site|certificate_expiry|slot_retained|_lease_/;
    for (const expression of expressions) {
      const asked = expression.replaceAll('$cluster', CLUSTER).replaceAll('$__rate_interval', '1m');
      await eventually(async () => {
        const found = await prometheus.query(asked);
        expect(found.length > 0 || absent.test(asked), asked).to.equal(true);
      });
    }
  });

  it('evaluates every alert', async () => {
    await eventually(async () => {
      const rules = await prometheus.rules();
      expect(rules.filter(({ health }) => health !== 'ok')).to.deep.equal([]);
      expect(rules.map(({ name }) => name)).to.deep.equal(alertRules().map(({ alert }) => alert));
    });
  });

  it("uses rules and a configuration that pass promtool's checks", async () => {
    await promtool(programs, ['check', 'rules', join(MONITORING, 'alerts.yml')]);
    await promtool(programs, ['check', 'config', join(MONITORING, 'prometheus.yml')]);
  });

  it('drops the cluster metrics when the operator loses leadership', async () => {
    await operator.leadership.release();
    await becomes('pgswarm_operator_leader', 0);
    expect(await (await shownBy(OPERATOR_ADDRESS)).text()).to.not.match(/^pgswarm_cluster_/m);
    await eventually(async () =>
      expect(await prometheus.query('pgswarm_cluster_term')).to.deep.equal([]),
    );
  });
});

/** Forwards connections from an address to a local port. */
function passOn(at: { port: number; host: string }, target: () => number): NetServer {
  const server = createServer((socket) => {
    const onwards = connect(target(), '127.0.0.1');
    socket.on('error', () => onwards.destroy()).pipe(onwards);
    onwards.on('error', () => socket.destroy()).pipe(socket);
  });
  return server.listen(at.port, at.host);
}

function expressionsOf(dashboard: string): readonly string[] {
  const { panels } = JSON.parse(dashboard) as {
    panels: readonly { targets?: readonly { expr: string }[] }[];
  };
  return panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
}
