/**
 * Endpoints are created after initialization and updated one at a time, without blocking the
 * servers.
 */
import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import { endpointRules } from '../../../../src/core/reconcile/rules/endpoints';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import {
  buildClusterStatus,
  findUnmetRequiredCondition,
} from '../../../../src/core/reporting/status';
import { type EndpointSpec } from '../../../../src/core/model/spec/spec';
import { type DesiredServiceSpec } from '../../../../src/core/model/steps';
import { round, running, settle, withReport, withSpec, withSwarm } from '../../../support/world';

const endpoint: EndpointSpec = {
  port: 6432,
  readOnlyPort: 6433,
  pooling: 'session',
  clientsMax: 1000,
  networks: [],
};
const with_ = running({ endpoint });
const { networks, secrets, services, tasks } = with_.observation.swarm!;
const ENDPOINTS = [
  'pgswarm-orders-pg1_ro',
  'pgswarm-orders-pg1_rw',
  'pgswarm-orders-pg2_ro',
  'pgswarm-orders-pg2_rw',
];

/** Simulates a manual edit of the service. */
const edited = (name: string, change: (spec: string) => string): ClusterSnapshot =>
  withSwarm(with_, {
    services: services.map((service) =>
      service.name === name
        ? { ...service, spec: JSON.parse(change(JSON.stringify(service.spec))) as unknown }
        : service,
    ),
  });

/** The servers are prepared for `pooling: none`, and pg2 is shutting down. */
const postponed = withReport(
  withSwarm(running({ endpoint: { ...endpoint, pooling: 'none' } }), {
    services: running({
      endpoint: { ...endpoint, pooling: 'none' },
    }).observation.swarm!.services.map(
      (service) =>
        services.find(({ name }) => name === service.name && name.includes('_')) ?? service,
    ),
  }),
  'pg2',
  { isLeaving: true },
);

const CASES: readonly {
  readonly name: string;
  readonly situation: ClusterSnapshot;
  readonly rule: string;
  readonly because?: RegExp;
}[] = [
  { name: 'one endpoint exists per node and port', situation: with_, rule: 'steady' },
  {
    name: 'the change to HAProxy waits for a server that is being replaced',
    situation: postponed,
    rule: 'endpoint-update-waits',
    because: /needs an update: env PGSWARM_PROXY_CLIENTS missing/,
  },
  {
    name: 'the application network is missing',
    situation: withSwarm(with_, {
      networks: networks.filter(({ name }) => name !== 'pgswarm-orders_apps'),
    }),
    rule: 'endpoint-network-create',
  },
  {
    name: 'the secret is missing',
    situation: withSwarm(with_, {
      secrets: secrets.filter(({ name }) => !name.startsWith('pgswarm.orders.endpoint.')),
    }),
    rule: 'endpoint-secret-create',
  },
  {
    name: 'a service was removed manually',
    situation: withSwarm(with_, {
      services: services.filter(({ name }) => name !== 'pgswarm-orders-pg2_rw'),
    }),
    rule: 'endpoint-create',
    because: /^missing endpoint services: pgswarm-orders-pg2_rw$/,
  },
  {
    name: 'the port changed',
    situation: withSpec(with_, { endpoint: { ...endpoint, port: 6000 } }),
    rule: 'endpoint-update',
    because: /^pgswarm-orders-pg1_rw differs from the spec: port 5432 PublishedPort 6432 → 6000$/,
  },
  {
    name: 'an endpoint is not running',
    situation: withSwarm(with_, {
      tasks: tasks.map((task) =>
        task.service === 'pgswarm-orders-pg1_rw'
          ? { ...task, state: 'rejected', error: 'port is already allocated' }
          : task,
      ),
    }),
    rule: 'endpoint-waits',
    because: /^pgswarm-orders-pg1_rw is not running: port is already allocated$/,
  },
  {
    name: 'an endpoint keeps failing to start',
    situation: withSwarm(with_, {
      tasks: tasks.flatMap((task) =>
        task.service === 'pgswarm-orders-pg1_rw'
          ? [
              { ...task, state: 'failed', error: 'port is already allocated' },
              { ...task, id: 'next', state: 'starting', createdAt: '2099-01-01T00:00:00Z' },
            ]
          : task,
      ),
    }),
    rule: 'endpoint-waits',
    because: /^pgswarm-orders-pg1_rw is not running: port is already allocated$/,
  },
  {
    name: 'a node that does not exist',
    situation: withSpec(with_, { endpoint: { ...endpoint, nodes: [{ hostname: 'edge9' }] } }),
    rule: 'endpoint-node-unresolved',
    because: /^No Swarm node has the host name edge9/,
  },
  {
    name: 'the endpoint was removed from the spec',
    situation: { ...with_, record: running().record },
    rule: 'service-remove',
  },
];

describe('endpoints', () => {
  for (const { name, situation, rule, because } of CASES) {
    it(`${rule}: ${name}`, () => {
      const decision = decide(situation);
      expect(decision.rule, decision.because).to.equal(rule);
      if (because !== undefined) expect(decision.because).to.match(because);
    });
  }

  it('have a case for every rule', () => {
    const ids = endpointRules.map(({ id }) => id);
    expect(ids.filter((id) => !CASES.some(({ rule }) => rule === id))).to.deep.equal([]);
  });

  it('are created after the first primary and removed when no longer declared', () => {
    const names = (situation: ClusterSnapshot): readonly string[] =>
      situation.observation
        .swarm!.services.map(({ name }) => name)
        .filter((name) => name.includes('_'))
        .toSorted();
    expect(names(with_)).to.deep.equal(ENDPOINTS);
    const without = settle({ ...with_, record: running().record }).situation;
    expect(names(without)).to.deep.equal([]);
    expect(decide(without).rule).to.equal('steady');
  });

  it('are not restarted while their server list contains a current server', () => {
    const pg3 = { name: 'pg3', node: { hostname: 'n3' }, port: 5432 };
    const servers = [...with_.record.spec.servers, pg3];
    const grown = settle(withSpec(with_, { servers })).situation;
    const listOf = (name: string): unknown => {
      const service = grown.observation.swarm!.services.find((each) => each.name === name);
      const { ContainerSpec } = (service!.spec as DesiredServiceSpec).TaskTemplate;
      return (ContainerSpec['Env'] as readonly string[]).at(-1);
    };
    expect(listOf('pgswarm-orders-pg1_rw')).to.equal('PGSWARM_SERVERS=pg1,pg2');
    expect(listOf('pgswarm-orders-pg3_rw')).to.equal('PGSWARM_SERVERS=pg1,pg2,pg3');
    const strange = edited('pgswarm-orders-pg1_rw', (text) =>
      text.replace('PGSWARM_SERVERS=pg1,pg2', 'PGSWARM_SERVERS=pg8,pg9'),
    );
    expect(decide(strange).rule).to.equal('endpoint-update');
    const endpoints = [{ kind: 'rw', node: 'n1', servers: ['pg1'] }] as const;
    expect(decide(withReport(strange, 'pg2', { endpoints })).rule).to.equal('steady');
  });
});

describe('an endpoint that is not running', () => {
  const stopped = 'pgswarm-orders-pg2_rw';
  const withPendingTask = (situation: ClusterSnapshot): ClusterSnapshot =>
    withSwarm(situation, {
      tasks: tasks.map((task) =>
        task.service === stopped ? { ...task, state: 'pending', nodeId: null } : task,
      ),
    });
  const updatedServices = (situation: ClusterSnapshot): readonly string[] =>
    decide(situation).steps.flatMap((step) =>
      step.kind === 'update-service' ? step.service.name : [],
    );
  const otherChanged = withPendingTask(
    edited('pgswarm-orders-pg1_rw', (text) => text.replace('6432', '6000')),
  );

  it('is moved when its node has rejoined the Swarm with a new ID', () => {
    const pinnedToOldId = edited(stopped, (text) => text.replace('==id-n2', '==removed'));
    expect(updatedServices(withPendingTask(pinnedToOldId))).to.deep.equal([stopped]);
  });

  it('is updated first when the port changes', () => {
    const moved = withSpec(with_, { endpoint: { ...endpoint, port: 6000 } });
    expect(updatedServices(withPendingTask(moved))).to.deep.equal([stopped]);
  });

  it('delays the update of a running endpoint', () => {
    expect(updatedServices(otherChanged)).to.deep.equal([]);
  });

  for (const unavailable of [{ state: 'down' }, { availability: 'drain' }]) {
    it(`delays no update if its node has ${JSON.stringify(unavailable)}`, () => {
      const nodes = with_.observation.swarm!.nodes.map((node) =>
        node.hostname === 'n2' ? { ...node, ...unavailable } : node,
      );
      expect(updatedServices(withSwarm(otherChanged, { nodes }))).to.deep.equal([
        'pgswarm-orders-pg1_rw',
      ]);
    });
  }
});

describe('an endpoint that lists only an unavailable server', () => {
  const name = 'pgswarm-orders-pg1_rw';
  const outdated = edited(name, (text) => text.replace('SERVERS=pg1,pg2', 'SERVERS=pg2'));
  const MINUTE_MS = 60_000;
  const ago = (minutes: number): string =>
    new Date(Date.parse(with_.now) - minutes * MINUTE_MS).toISOString();

  /** Returns the updated server lists. The node of pg2 failed five minutes ago. */
  function updates(situation: ClusterSnapshot, startedMinutesAgo: number): readonly string[] {
    const serverTask = { ...tasks[0]!, id: 'pg2', service: 'pgswarm-orders-pg2' };
    const changed = [...tasks, serverTask].map((task) => {
      if (task.service === name) return { ...task, createdAt: ago(startedMinutesAgo) };
      const pending = { ...task, state: 'pending', nodeId: null, createdAt: ago(5) };
      return task.service.includes('pg2') ? pending : task;
    });
    const { steps } = decide(withSwarm(situation, { tasks: changed }));
    return JSON.stringify(steps).match(/PGSWARM_SERVERS=[^"]*/g) ?? [];
  }

  const { observation, nowMs } = outdated;
  const pg2 = { ...observation.reports['pg2']!, seenAtMs: nowMs - 5 * MINUTE_MS };
  const reports = { ...observation.reports, pg2 };
  for (const [leader, situation] of [
    ['the same operator leader', { ...outdated, observation: { ...observation, reports } }],
    ['a new operator leader', withReport(outdated, 'pg2', null)],
  ] as const) {
    it(`is updated by ${leader} only if it started after the failure`, () => {
      expect(updates(situation, 1)).to.deep.equal(['PGSWARM_SERVERS=pg1,pg2']);
      expect(updates(situation, 10)).to.deep.equal([]);
    });
  }

  it('is not updated once the server reports again', () => {
    expect(updates(outdated, 1)).to.deep.equal([]);
  });
});

describe('a change to the endpoints', () => {
  function stepsUntilSettled(situation: ClusterSnapshot): readonly string[] {
    const steps: string[] = [];
    settle(situation, (_, decision) => {
      for (const step of decision.steps) {
        if (step.kind === 'remove-service') steps.push(`remove ${step.name}`);
        else if ('service' in step) steps.push(`${step.kind} ${step.service.name}`);
      }
    });
    return steps.map((step) => step.replace(/(-service)? pgswarm-orders-/, ' '));
  }
  const onlyFirst = { ...endpoint, nodes: [with_.record.spec.servers[0]!.node] };

  it('leaves the endpoints on the remaining nodes running when nodes is set', () => {
    const steps = stepsUntilSettled(withSpec(with_, { endpoint: onlyFirst }));
    expect(steps).to.have.members(['remove pg2_rw', 'remove pg2_ro']);
  });

  it('keeps the read-only endpoint on an unlisted node until a listed one serves its port', () => {
    const moved = withSwarm(withSpec(with_, { endpoint: onlyFirst }), {
      services: services.filter(({ name }) => name !== 'pgswarm-orders-pg2_rw'),
    });
    const removedIfServing = (...kinds: readonly ('rw' | 'ro')[]): readonly string[] => {
      const endpoints = kinds.map((kind) => ({ kind, node: 'n1', servers: ['pg1'] }));
      const { steps } = decide(withReport(moved, 'pg1', { endpoints }));
      return steps.flatMap((step) => (step.kind === 'remove-service' ? [step.name] : []));
    };
    expect(removedIfServing('rw')).to.deep.equal([]);
    expect(removedIfServing('rw', 'ro')).to.deep.equal(['pgswarm-orders-pg2_ro']);
  });

  it('leaves them running when nodes is removed', () => {
    const steps = stepsUntilSettled(withSpec(running({ endpoint: onlyFirst }), { endpoint }));
    expect(steps).to.have.members(['create pg2_rw', 'create pg2_ro']);
  });

  it('removes the last endpoint only after its replacement routes clients', () => {
    const nodes = [with_.record.spec.servers[1]!.node];
    const moved = withSpec(running({ endpoint: onlyFirst }), { endpoint: { ...endpoint, nodes } });
    const verbs = stepsUntilSettled(moved).map((step) => step.split(' ')[0]);
    expect(verbs).to.deep.equal(['create', 'create', 'remove', 'remove']);
    const { situation } = round(moved);
    const withRoute = (servers: readonly string[]): string =>
      decide(withReport(situation, 'pg1', { endpoints: [{ kind: 'rw', node: 'n2', servers }] }))
        .rule;
    expect([withRoute([]), withRoute(['pg1'])]).to.deep.equal(['steady', 'service-remove']);
  });

  it('restarts each endpoint once when pooling becomes none', () => {
    const tls = { mode: 'offered', names: ['db.example.com'] } as const;
    const before = running({ endpoint, tls });
    const steps = stepsUntilSettled(
      withSpec(before, { endpoint: { ...endpoint, pooling: 'none' } }),
    );
    expect(steps.filter((step) => step.endsWith('_rw'))).to.have.members([
      'update pg1_rw',
      'update pg2_rw',
    ]);
  });

  it('is not reported as complete between two restarts', () => {
    const situation = withSpec(with_, { endpoint: { ...endpoint, port: 7000 } });
    const status = buildClusterStatus(
      buildClusterView(situation, situation.state!),
      decide(situation),
    );
    expect(findUnmetRequiredCondition(status)).to.include({ reason: 'EndpointUpdating' });
  });
});
