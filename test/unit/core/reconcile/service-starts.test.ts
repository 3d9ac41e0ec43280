/** Service updates must not stop a server for good, nor leave one stopped that they can repair. */
import { expect } from 'chai';
import { Docker } from '../../../../src/adapters/swarm/docker';
import { observeSwarm } from '../../../../src/adapters/swarm/observe';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { decide } from '../../../../src/core/reconcile/decide';
import { simulateStep } from '../../../../src/core/reconcile/plan/model';
import { findReplacementBlocker } from '../../../../src/core/availability/restarts/gate';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { type DesiredService } from '../../../../src/core/model/steps';
import {
  running,
  spec,
  withDurability,
  withReport,
  withSpec,
  withState,
  withSwarm,
} from '../../../support/world';

const NONE = { cpus: 0, memoryBytes: 0 };
const reserving = (memoryBytes: number): Partial<Spec> => ({
  resources: { limits: NONE, reservations: { ...NONE, memoryBytes } },
});

describe('container settings that a node can refuse', () => {
  const edited = (before: Partial<Spec>, edit: Partial<Spec>): ClusterSnapshot =>
    withSwarm(withSpec(running(before), edit), { imageChecks: [] });

  for (const [edit, expected] of [
    [reserving(5e9), '"MemoryBytes":4000000000'],
    [{ resources: { limits: { ...NONE, cpus: 64 }, reservations: NONE } }, '64000000000'],
    [{ logging: { driver: 'loki', options: {} } }, '"Name":"loki"'],
    [{ ulimits: { nofile: 9_000_000 } }, '"Hard":9000000'],
  ] as const) {
    for (const count of [1, 2]) {
      it(`are tried before one of ${count} servers is stopped: ${expected}`, () => {
        const servers = spec().servers.slice(0, count);
        const situation = edited({ ...reserving(1e9), servers }, edit);
        const { rule, steps } = decide(situation);
        expect(rule).to.equal('settings-check-begin');
        const services = steps.map((step) => (step as { service: DesiredService }).service);
        expect(JSON.stringify(services[0])).to.include(expected);
        const checked = (base: ClusterSnapshot, error: string | null): ClusterSnapshot =>
          withSwarm(base, {
            imageChecks: services.map(({ name, server, spec: { TaskTemplate } }) => ({
              ...{ id: name, name, nodeId: `id-${server}`, isRunning: error === null, error },
              image: String(TaskTemplate.ContainerSpec['Image']),
              files: TaskTemplate.ContainerSpec['Args'] as string[],
            })),
          });
        const refused = decide(checked(situation, 'no suitable node'));
        expect(refused.steps).to.deep.equal([]);
        expect(JSON.stringify(refused.findings)).to.include('no suitable node');
        expect(decide(checked(situation, null)).rule).to.match(/^(service-update|update-begin)$/);
        if (count > 1) {
          const kinds = decide(checked(situation, null)).steps.map(({ kind }) => kind);
          expect(kinds).to.deep.equal(['remove-service', 'update-service']);
        }
        for (const next of [running({ ...edit, servers }), withSpec(situation, reserving(7e9))]) {
          expect(decide(checked(next, null)).rule).to.equal('image-check-end');
        }
      });
    }
  }

  it('are tried for a running standby that reports a problem, but not for a stopped one', () => {
    const situation = edited(reserving(1e9), reserving(5e9));
    const problem = { reason: 'ParameterRefused', message: 'x' } as const;
    const blockers = [
      withReport(situation, 'pg2', { problem }),
      FAULTS['cannot start'](situation, 'pg2'),
    ].map((each) => {
      const view = buildClusterView(each, each.state!);
      return findReplacementBlocker(view.servers[1]!, view);
    });
    expect(blockers).to.deep.equal(['the new container settings for pg2 are being checked', null]);
  });

  it('are tried in a service whose name Docker accepts', () => {
    for (const length of [19, 20, 24]) {
      const primary = 's'.repeat(length);
      const servers = [{ ...spec().servers[0]!, name: primary }];
      const before = { cluster: 'c'.repeat(30), primary, servers };
      const { rule, steps } = decide(edited(before, reserving(1e9)));
      expect(rule).to.equal('settings-check-begin');
      expect((steps[0] as { service: DesiredService }).service.name).to.have.length.at.most(63);
    }
  });

  it('do not include a lower reservation', () => {
    expect(decide(edited(reserving(5e9), reserving(1e9))).rule).to.equal('service-update');
  });
});

type Fault = (situation: ClusterSnapshot, name: string) => ClusterSnapshot;

function disconnect(situation: ClusterSnapshot, name: string): ClusterSnapshot {
  const { postgres } = situation.observation.reports['pg1']!.report;
  if (postgres.state !== 'primary') return situation;
  const standbys = postgres.standbys.filter(({ server }) => server !== name);
  return withReport(situation, 'pg1', { postgres: { ...postgres, standbys } });
}

const FAULTS = {
  'cannot start': (situation, name) =>
    withReport(situation, name, {
      postgres: { state: 'stopped', control: null, standbySignal: name !== 'pg1' },
      problem: { reason: 'StartFailed', message: 'could not start PostgreSQL' },
    }),
  'has no archive disk': (situation, name) =>
    withReport(situation, name, {
      postgres: { state: 'stopped', control: null, standbySignal: false },
      problem: { reason: 'VolumeUnusable', message: 'No disk is mounted' },
      volume: { kind: 'unusable', detail: 'No disk is mounted at /bulk (storage.archive.path).' },
    }),
  'has lost its node': (situation, name) =>
    withSwarm(withReport(disconnect(situation, name), name, null), {
      nodes: situation.observation.swarm!.nodes.map((node) =>
        node.hostname === name.replace('pg', 'n') ? { ...node, state: 'down' } : node,
      ),
    }),
} satisfies Record<string, Fault>;

describe('an update while a different server has failed', () => {
  const blockerOf = (situation: ClusterSnapshot, index: number): string | null => {
    const view = buildClusterView(situation, situation.state!);
    return findReplacementBlocker(view.servers[index]!, view);
  };
  const changed = withSpec(running(), { stopGracePeriodMs: 90_000 });

  for (const [title, fail] of Object.entries(FAULTS)) {
    for (const own of ['cannot start', 'has no archive disk'] as const) {
      it(`reaches a server that ${own} while its peer ${title}`, () => {
        expect(blockerOf(fail(FAULTS[own](changed, 'pg1'), 'pg2'), 0)).to.equal(null);
        expect(blockerOf(fail(FAULTS[own](changed, 'pg2'), 'pg1'), 1)).to.equal(null);
      });
    }

    it(`spares a working primary with a problem while its standby ${title}`, () => {
      const problem = { reason: 'ParameterRefused', message: 'x' } as const;
      expect(blockerOf(fail(withReport(changed, 'pg1', { problem }), 'pg2'), 0)).to.be.a('string');
    });

    it(`moves a standby that commits do not need while a third server ${title}`, () => {
      const { servers } = spec();
      const third = { ...servers[1]!, name: 'pg3', node: { hostname: 'n3' } };
      const trio = running({ servers: [...servers, third] });
      const moving = withState(fail(trio, 'pg3'), { storageMove: { server: 'pg2', to: {} } });
      expect(blockerOf(moving, 1)).to.equal(null);
      expect(blockerOf(fail(moving, 'pg1'), 1)).to.be.a('string');
      const synchronous = { mode: 'any', number: 1, durability: 'required' } as const;
      const required = withDurability(moving, synchronous);
      expect(blockerOf(required, 1)).to.be.a('string');
    });
  }
});

describe('a pending task', () => {
  const endpoint = {
    port: 6432,
    readOnlyPort: null,
    pooling: 'session',
    clientsMax: 9,
    networks: [],
  } as const;
  const healthy = running({ endpoint });
  const { services, tasks } = healthy.observation.swarm!;

  async function observe(name: string, UpdatedAt: string): Promise<ClusterSnapshot> {
    const task = { ID: 't', ServiceID: 's', CreatedAt: '2030-01-01T00:00:00Z' };
    const responses: Record<string, unknown> = {
      '/services': [{ ID: 's', Version: { Index: 1 }, UpdatedAt, Spec: { Name: name } }],
      '/tasks': [{ ...task, DesiredState: 'running', Status: { State: 'pending' } }],
    };
    const docker = new Docker({ address: 'unix:///nonexistent', certificates: null });
    docker.get = (path) => Promise.resolve(responses[path] ?? []);
    const seen = await observeSwarm(docker, 'orders', () => 0);
    return withSwarm(name.endsWith('pg2') ? withReport(healthy, 'pg2', null) : healthy, {
      tasks: [...tasks.filter(({ service }) => service !== name), ...seen.tasks],
    });
  }

  for (const { name } of services.filter((each) => !each.name.endsWith('pg1'))) {
    it(`of ${name} is replaced once if the service was updated after its creation`, async () => {
      expect(decide(await observe(name, '2030-01-01T00:00:00Z')).steps).to.deep.equal([]);
      const dropped = await observe(name, '2030-01-01T00:05:00Z');
      const { steps } = decide(dropped);
      expect(steps.map(({ kind }) => kind)).to.deep.equal(['update-service']);
      expect(decide(simulateStep(dropped, steps[0]!)).steps).to.deep.equal([]);
    });
  }
});
